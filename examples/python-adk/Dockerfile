# The build context is the repository's root, because the agent needs sdk/python:
#
#   docker build --file examples/python-adk/Dockerfile --tag localhost/clerk:dev .
FROM docker.io/library/python:3.15-slim

# The requirements name the package by its path from the repository's root.
WORKDIR /src
COPY sdk/python sdk/python
COPY examples/python-adk/requirements.txt ./
RUN pip install --no-cache-dir --requirement requirements.txt

WORKDIR /app
COPY examples/python-adk/*.py ./

# The kubelet can verify runAsNonRoot only for a numeric user.
USER 65532:65532
# No shell wraps the agent, so it receives SIGTERM.
ENTRYPOINT ["python", "/app/agent.py"]
