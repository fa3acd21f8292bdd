#!/bin/bash
set -e
suffix=dc=${LDAP_DOMAIN//./,dc=}
cat >/etc/ldap/slapd.conf <<-END
	include /etc/ldap/schema/core.schema
	moduleload back_mdb
	database mdb
	maxsize 1073741824
	directory /var/lib/ldap
	suffix $suffix
	rootdn cn=admin,$suffix
	rootpw $(slappasswd -s "$LDAP_ADMIN_PASSWORD")
END
[ -e /var/lib/ldap/data.mdb ] || slapadd -f /etc/ldap/slapd.conf <<-END
	dn: $suffix
	objectClass: dcObject
	objectClass: organization
	o: $LDAP_ORGANISATION
END
chown -R openldap: /var/lib/ldap
exec "$@"
