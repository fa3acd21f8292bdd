services:
  ldap:
    image: openldap:2.5 # OpenLDAP has no official image
    restart: always
    environment:
      LDAP_ORGANISATION: Example
      LDAP_DOMAIN: example.test
      LDAP_ADMIN_PASSWORD: ${PASSWORD:?}
    volumes: ["data:/var/lib/ldap"]

volumes:
  data:
