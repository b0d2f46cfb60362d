# The image of one objstore node. doc/operations/containers.md describes its use.
#
#   docker build -f Containerfile -t objstore .
#   docker build -f Containerfile -t objstore:minio --target minio .
ARG BASE=docker.io/library/python:3.15-slim-trixie

FROM ${BASE} AS runtime
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates rsync tini \
    && rm -rf /var/lib/apt/lists/*

FROM runtime AS build
# The dependencies have their own layer, which a change to the code does not invalidate.
COPY requirements/run.txt /src/requirements/
RUN python3 -m venv /opt/objstore \
    && /opt/objstore/bin/pip install --no-cache-dir --requirement /src/requirements/run.txt
COPY pyproject.toml README.md /src/
COPY etc /src/etc
COPY objstore /src/objstore
RUN /opt/objstore/bin/pip install --no-cache-dir --no-deps --no-build-isolation /src \
    && /opt/objstore/bin/pip uninstall --yes pip

FROM runtime AS node
# The health checks and the setup scripts in MinIO's compose files use curl and mc.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends curl minio-client \
    && rm -rf /var/lib/apt/lists/* \
    && ln --symbolic minio-client /usr/bin/mc
# The volumes also belong to group 0, because OpenShift runs containers with that group and an arbitrary user.
RUN useradd --uid 10001 --user-group --no-create-home --home-dir /data objstore \
    && install --directory --owner objstore --group 0 --mode 0770 /data /data1 /data2 /data3 /data4
COPY deploy/image/ /usr/bin/
COPY --from=build /opt/objstore /opt/objstore
ENV PATH=/opt/objstore/bin:$PATH \
    OBJSTORE_CLUSTER=/data \
    OBJSTORE_BIND=0.0.0.0 \
    OBJSTORE_LOG=stdout \
    MC_CONFIG_DIR=/tmp/.mc
USER 10001:10001
VOLUME /data
# The API and the browser console, of `up` and of `server`.
EXPOSE 8080 8090 9000 9001
HEALTHCHECK --interval=15s --timeout=10s --start-period=60s CMD ["objstore", "ready", "--readable"]
# tini reaps the orphans that rsync can leave, and passes signals on to the supervisor.
ENTRYPOINT ["tini", "--", "docker-entrypoint.sh"]
CMD ["up", "/data"]

# MinIO's image runs as root, so the folders that its users mount belong to root, as does /root/.minio/certs.
FROM node AS minio
USER 0:0
CMD ["server"]

FROM node
