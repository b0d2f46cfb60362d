#!/bin/sh
# The image's entry point. It has the name of MinIO's, which some compose files call themselves.
case ${1-} in
minio) exec "$@" ;;
-h | --help | --version) exec objstore "$@" ;;
-*) exec minio "$@" ;;
*) exec objstore "$@" ;;
esac
