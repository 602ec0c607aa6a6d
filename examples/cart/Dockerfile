# The shop with the client of this clone. Build it in the top folder of the clone:
#   docker build --file examples/cart/Dockerfile --tag cart:1 .
FROM python:3.13-slim
COPY examples/cart/requirements.txt /tmp/
COPY clients/python /tmp/client
RUN pip install --no-cache-dir --requirement /tmp/requirements.txt /tmp/client && rm -r /tmp/*
WORKDIR /app
COPY examples/cart/gunicorn.conf.py .
COPY examples/cart/shop shop
USER 65532:65532
EXPOSE 8000
ENTRYPOINT ["python3", "-m", "gunicorn", "--bind=:8000"]
