# The build context is the examples directory, because the Python examples share resume.py:
#
#   docker build --file examples/python-adk/Dockerfile --tag localhost/clerk:dev examples
FROM docker.io/library/python:3.15-slim
WORKDIR /app

COPY python-adk/requirements.txt ./
RUN pip install --no-cache-dir --requirement requirements.txt

COPY python/resume.py python-adk/*.py ./

# The kubelet can verify runAsNonRoot only for a numeric user.
USER 65532:65532
# No shell wraps the agent, so it receives SIGTERM.
ENTRYPOINT ["python", "/app/agent.py"]
