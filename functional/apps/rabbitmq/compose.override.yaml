services:
  broker:
    x-cluster:
      Route: tcp://:5672 allow=${CLIENTS:?} confirm=always

volumes:
  data:
    x-cluster: {Copies: 2, Backup: daily}
