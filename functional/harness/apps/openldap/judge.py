"""Adds and searches entries with OpenLDAP's tools."""
import os
import re

from judging import run

BASE = "dc=example,dc=test"
LOGIN = ["-x", "-H", "ldap://ldap", "-o", "nettimeout=3", "-D", "cn=admin," + BASE, "-w", os.environ["PASSWORD"]]


def write(key):
    run("ldapadd", *LOGIN, input=f"dn: cn={key},{BASE}\nobjectClass: device\n")


def read():
    return re.findall("^cn: (.*)", run("ldapsearch", *LOGIN, "-b", BASE, "cn"), re.MULTILINE)
