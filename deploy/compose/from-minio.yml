# A compose file that was written for MinIO, in which only the image has changed. doc/operations/containers.md has the
# details.
#
#   MINIO_ROOT_PASSWORD=… docker compose -f deploy/compose/from-minio.yml up --detach --wait
name: objstore-from-minio

services:
  minio:
    image: objstore:minio
    entrypoint: sh -c 'mkdir -p /data/photos && minio server /data --console-address ":9001"'
    environment:
      MINIO_ROOT_USER: ${MINIO_ROOT_USER:-admin}
      MINIO_ROOT_PASSWORD: ${MINIO_ROOT_PASSWORD:?set it to a secret key of at least 8 characters}
    ports:
      - 127.0.0.1:9000:9000
      - 127.0.0.1:9001:9001
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, mc, ready, local]
      interval: 5s
      timeout: 5s

volumes:
  data:
