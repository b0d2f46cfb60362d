"""objstore-container-info FILE: shows the contents of one container database and where it belongs."""

import sys

from objstore.cli.tools.database_info import info_main

main = info_main("container")

if __name__ == "__main__":
    sys.exit(main())
