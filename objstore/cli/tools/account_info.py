"""objstore-account-info FILE: shows the contents of one account database and where it belongs."""

import sys

from objstore.cli.tools.database_info import info_main

main = info_main("account")

if __name__ == "__main__":
    sys.exit(main())
