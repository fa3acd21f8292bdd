packages dovecot-imapd dovecot-lmtpd
useradd --uid 1000 --user-group vmail
install -d -o vmail -g vmail /srv/mail
