packages slapd ldap-utils
rm -rf /var/lib/ldap/* /etc/ldap/slapd.d/*
