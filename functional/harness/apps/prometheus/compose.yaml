services:
  prometheus:
    image: prom/prometheus:2
    restart: always
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - data:/prometheus
    x-cluster: {Route: app.example.test}

  app:
    image: prom/node-exporter:1
    command: --collector.disable-defaults --collector.uname
    restart: always
    deploy: {replicas: 3}

volumes:
  data:
