echo 'postfix postfix/main_mailer_type select No configuration' | debconf-set-selections
packages postfix
cp /usr/share/postfix/main.cf.debian /etc/postfix/main.cf
