services:
  smtp:
    image: postfix:3 # Postfix has no official image
    restart: always
    environment:
      POSTFIX_myhostname: mail.example.test
      POSTFIX_virtual_mailbox_domains: example.test
      POSTFIX_virtual_transport: lmtp:unix:/sockets/lmtp
      POSTFIX_queue_run_delay: 5s
      POSTFIX_minimal_backoff_time: 5s
      POSTFIX_maximal_backoff_time: 10s
    ports: ["25:25"]
    volumes: ["queue:/var/spool/postfix", "sockets:/sockets"]
    depends_on: [imap]
    x-cluster:
      Address: ${ADDRESS:?}/24

  imap:
    image: dovecot/dovecot:2
    restart: always
    environment:
      USER_PASSWORD: ${PASSWORD:?}
    volumes: ["./dovecot.conf:/etc/dovecot/dovecot.conf:ro", "mail:/srv/mail", "sockets:/sockets"]

volumes:
  queue:
  mail:
  sockets:
