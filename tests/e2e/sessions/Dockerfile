# The Django site of the end-to-end suite, and its visitors. Build it in this folder.
FROM python:3.13-slim
COPY requirements.txt /tmp/
RUN pip install --no-cache-dir --requirement /tmp/requirements.txt
WORKDIR /app
COPY website.py visitors.py ./
USER 65532:65532
