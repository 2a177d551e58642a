# docker build --build-arg RELEASE=v1 --tag my-app:v1 .
# The build must reach the Quorate of requirements.txt. If that names a path outside this folder, put a wheel here.
FROM docker.io/library/python:3.15-slim
COPY --from=docker.io/library/node:26-slim /usr/local /usr/local
RUN apt-get update && apt-get install --yes --no-install-recommends git libatomic1 tini && rm -rf /var/lib/apt/lists
WORKDIR /app
COPY . .
RUN python3 -m venv /app/.venv && /app/.venv/bin/pip install --no-cache-dir -r requirements.txt
# The node's identity and data. Each container needs a lasting volume of its own here.
RUN install -d -o 1000 -g 1000 -m 700 /data
USER 1000
ARG RELEASE=dev
ENV QUORATE_RELEASE=$RELEASE QUORATE_STATE_DIR=/data
ENV NODE_ENV=production HTTP_HOST=0.0.0.0 PYTHONUNBUFFERED=1 PATH=/app/.venv/bin:$PATH
# As process 1, the program would ignore a SIGTERM that comes while it loads.
ENTRYPOINT ["tini", "-s", "--"]
CMD ["sh", "start.sh"]
