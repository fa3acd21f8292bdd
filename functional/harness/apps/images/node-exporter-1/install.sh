packages prometheus-node-exporter
