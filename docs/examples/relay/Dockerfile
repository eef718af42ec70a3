# This image has not been built or run by the project's tests. In the root of the repository:
#
#   docker build -f docs/examples/relay/Dockerfile -t failover-relay .
#   docker run -d --restart always --network host failover-relay
#
# The relay must see the players' real addresses. A published port may hide them behind Docker's proxy.
FROM python:3.15-slim
COPY pyproject.toml README.md LICENSE /source/
COPY failover /source/failover
COPY demo_game /source/demo_game
RUN pip install --no-cache-dir '/source[service]' && rm -r /source
USER nobody
EXPOSE 7790/udp
ENTRYPOINT ["failover", "relay"]
