"""Sends mail to the published port, and reads it by IMAP."""
import imaplib
import os
import smtplib

USER = "judge@example.test"


def write(key):
    with smtplib.SMTP(os.environ["ADDRESS"], local_hostname="client.example.test", timeout=5) as server:
        server.sendmail(USER, USER, f"Subject: {key}\r\n\r\n{key}\r\n")


def read():
    with imaplib.IMAP4("imap", timeout=5) as server:
        server.login(USER, os.environ["PASSWORD"])
        server.select()
        _, parts = server.fetch("1:*", "BODY.PEEK[TEXT]")
        return [part[1].decode().strip() for part in parts if isinstance(part, tuple)]
