package main

import (
	"bytes"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode"

	mailurl "github.com/nicholas-fedor/shoutrrr/pkg/services/email/smtp"

	"github.com/clusterd/clusterd/registry/calls/delivery"
)

func TestMailReadsBack(t *testing.T) {
	c := mailer{&mailurl.Config{FromName: "Büro, \r\nBcc: x", FromAddress: "a@x.test", ToAddresses: []string{"b@x.test"}, Subject: strings.Repeat("é", 90)}}
	m := delivery.Message{Title: "web failed", Text: "Copies=2 " + strings.Repeat("…", 400)}
	ids := map[string]bool{}
	for range 2 {
		raw := c.compose(m, time.Unix(0, 0))
		for line := range bytes.Lines(raw) {
			if len(line) > 100 || bytes.ContainsFunc(line, func(c rune) bool { return c > unicode.MaxASCII }) {
				t.Errorf("a relay may change the line %q", line)
			}
		}
		read, err := mail.ReadMessage(bytes.NewReader(raw))
		if err != nil {
			t.Fatal(err)
		}
		_, err = read.Header.Date()
		from, _ := read.Header.AddressList("From")
		if err != nil || len(from) != 1 || from[0].Name != c.FromName {
			t.Errorf("from %v; date: %v", from, err)
		}
		subject, _ := new(mime.WordDecoder).DecodeHeader(read.Header.Get("Subject"))
		body, _ := io.ReadAll(quotedprintable.NewReader(read.Body))
		if subject != c.Subject+" web failed" || string(body) != m.Text+"\r\n" {
			t.Errorf("subject %q, body %q", subject, body)
		}
		ids[read.Header.Get("Message-ID")] = true
	}
	if len(ids) != 2 {
		t.Errorf("two mails have the ids %v", ids)
	}
}

func TestGreetingName(t *testing.T) {
	for _, row := range [][3]string{
		{"m1.example.org", "192.0.2.1", "m1.example.org"},
		{"m1", "::ffff:192.0.2.1", "[192.0.2.1]"},
		{"localhost.localdomain", "fe80::1%eth0", "[IPv6:fe80::1]"},
	} {
		if got := greetingName(row[0], netip.MustParseAddr(row[1])); got != row[2] {
			t.Errorf("%v: got %s", row, got)
		}
	}
}

func TestMailOptions(t *testing.T) {
	for _, row := range []struct{ server, options, heard, failure string }{
		{"", "&clienthost=me.test", "EHLO me.test\n", ""},
		{"", "&ClientHost=me.test&timeout=5s&auth=plain", "EHLO me.test\nAUTH PLAIN", ""},
		{"", "&requirestarttls=yes", "", "offers no STARTTLS"},
		{"", "&encryption=ImplicitTLS", "", "does not speak TLS"},
		{"STARTTLS", "&skiptlsverify=yes", "STARTTLS\nEHLO", ""},
		{"STARTTLS", "", "", "certificate is not trusted"},
		{"TLS", "&encryption=ImplicitTLS&skiptlsverify=yes", "DATA", ""},
		{"TLS", "&encryption=ImplicitTLS", "", "certificate is not trusted"},
	} {
		result, heard := mailOver(t, row.server, row.options, "235 ok", "221 bye")
		if (result.Failure == "") != (row.failure == "") || !strings.Contains(result.Failure, row.failure) {
			t.Errorf("%v: %v", row, result)
		}
		if !strings.Contains(heard, row.heard) || strings.Contains(heard, "AUTH") != (row.failure == "") {
			t.Errorf("%v: the server heard %q", row, heard)
		}
	}
}

func TestMailAddressesWithNames(t *testing.T) {
	for options, want := range map[string]string{
		"&from=Ops%20%3Ca@x.test%3E":            "MAIL FROM:<a@x.test>\n",
		"&from=Our+Ops+%3Ca+1@x.test%3E":        `From: "Our Ops" <a+1@x.test>`,
		"&from=%22Ops,+EU%22+%3Ca@x.test%3E":    `From: "Ops, EU" <a@x.test>`,
		"&from=Ops%3Ca@x.test%3E&fromname=Mine": `From: "Mine" <a@x.test>`,
		"&to=Bob+%3Cb+2@x.test%3E":              "RCPT TO:<b+2@x.test>\n",
		"&to=root":                              "RCPT TO:<root>\n",
		"&to=+4912@sms.test":                    "RCPT TO:<+4912@sms.test>\n",
		"&from=Ops+%3Ca@x.test":                 "",
		"&to=%3Cb@x.test%3E+%3Cc@x.test%3E":     "",
	} {
		result, heard := mailOver(t, "", options, "235 ok", "221 bye")
		if !strings.Contains(heard, want) || (result.Failure == "") != (want != "") {
			t.Errorf("%s: %v; want %q in:\n%s", options, result, want, heard)
		}
	}
}
