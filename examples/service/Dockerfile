# Build this from the root of the repository: docker build -f examples/service/Dockerfile -t publisher .

# There's no published wheel yet, so the first stage compiles one.
FROM rust:1-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends python3-pip
WORKDIR /src
COPY Cargo.toml Cargo.lock LICENSE README.md pyproject.toml ./
COPY .cargo .cargo
COPY crates crates
COPY examples/*.rs examples/
COPY packaging packaging
COPY python python
COPY xtask xtask
RUN pip wheel --no-deps --wheel-dir /wheels .

FROM python:3.13-slim-bookworm
COPY --from=build /wheels /wheels
RUN pip install --no-cache-dir /wheels/*.whl
WORKDIR /app
COPY examples/service/jobs.py .
USER 10001
# Without the brackets, a shell would get the SIGTERM instead of the worker.
CMD ["agentcoord", "worker", "jobs", "--concurrency", "4"]
