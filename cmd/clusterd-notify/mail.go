package main

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/netip"
	"net/smtp"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/nicholas-fedor/shoutrrr/pkg/format"
	mailurl "github.com/nicholas-fedor/shoutrrr/pkg/services/email/smtp"

	"github.com/clusterd/clusterd/registry/calls/delivery"
)

var errNoStartTLS = errors.New("the mail server offers no STARTTLS, which the URL requires; use port 465 or 587")

// mailer sends to one recipient: if a server refused one of two, each retry would reach the other.
// shoutrrr only reads the URL, because its own mail lacks headers that providers require.
type mailer struct{ *mailurl.Config }

// openMail returns nil for a URL that it can't use.
func openMail(u *url.URL) sendFunc {
	c, valid := readMailURL(u)
	if !valid || c.UseHTML || wantsOAuth2(c) {
		return nil
	}
	if len(c.ToAddresses) != 1 || len(u.Query()["to"]) > 1 {
		return nil
	}
	from, isSender := parseMailbox(c.FromAddress)
	to, isRecipient := parseMailbox(c.ToAddresses[0])
	if !isSender || !isRecipient {
		return nil
	}
	c.FromName = cmp.Or(c.FromName, from.Name)
	c.FromAddress = from.Address
	c.ToAddresses[0] = to.Address
	return mailer{c}.send
}

// readMailURL sets one option at a time, because Config.SetURL refuses an address without a domain.
func readMailURL(u *url.URL) (_ *mailurl.Config, valid bool) {
	port, err := strconv.ParseUint(cmp.Or(u.Port(), "25"), 10, 16)
	if err != nil {
		return nil, false
	}
	password, _ := u.User.Password()
	c := &mailurl.Config{
		Host: u.Hostname(), Port: uint16(port), Username: u.User.Username(), Password: password,
		Auth: mailurl.AuthTypes.Unknown, Encryption: mailurl.EncAuto, UseStartTLS: true,
		ClientHost: "auto", Timeout: 10 * time.Second,
	}
	options := format.NewPropKeyResolver(c)
	return c, format.ApplyQuery(&options, u.Query()) == nil
}

// wantsOAuth2 finds the options of a login that mailer lacks.
func wantsOAuth2(c *mailurl.Config) bool {
	asksForToken := cmp.Or(c.ClientID, c.ClientSecret, c.RefreshToken, c.TokenURL) != "" || len(c.Scopes) > 0
	return c.Auth == mailurl.AuthTypes.OAuth2 || asksForToken
}

// parseMailbox reads ADDRESS or NAME <ADDRESS>. An address may lack its domain, which a local relay
// adds. A blank inside it was a plus sign before the URL was decoded.
func parseMailbox(text string) (_ mail.Address, valid bool) {
	name := ""
	address := strings.TrimSpace(text)
	if i := strings.LastIndex(address, "<"); i >= 0 && strings.HasSuffix(address, ">") {
		name = strings.TrimSpace(address[:i])
		text = strings.TrimSpace(address[i+1 : len(address)-1])
	}
	if unquoted, err := mail.ParseAddress(name + " <any@clusterd.invalid>"); err == nil {
		name = unquoted.Name
	}
	address = strings.ReplaceAll(text, " ", "+")
	valid = address != "" && !strings.ContainsAny(address, "<>\r\n") && !strings.Contains(name, ">")
	return mail.Address{Name: name, Address: address}, valid
}

func (c mailer) send(m delivery.Message) error {
	conn, err := net.DialTimeout("tcp", net.JoinHostPort(c.Host, fmt.Sprint(c.Port)), c.Timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	client, err := c.greet(conn)
	if err != nil {
		return err
	}
	if auth := c.auth(); auth != nil {
		if err := client.Auth(auth); err != nil {
			return err
		}
	}
	if err := client.Mail(c.FromAddress); err != nil {
		return err
	}
	if err := client.Rcpt(c.ToAddresses[0]); err != nil {
		return err
	}
	data, err := client.Data()
	if err != nil {
		return err
	}
	if _, err := data.Write(c.compose(m, time.Now())); err != nil {
		return err
	}
	if err := data.Close(); err != nil {
		return err
	}
	// The server has taken the mail. If it now ends badly, a retry would deliver the mail again.
	_ = conn.SetDeadline(time.Now().Add(time.Second))
	_ = client.Quit()
	return nil
}

// greet begins a session, with TLS if the server has that.
func (c mailer) greet(conn net.Conn) (*smtp.Client, error) {
	secure := &tls.Config{ServerName: c.Host, InsecureSkipVerify: c.SkipTLSVerify}
	beginsWithTLS := c.Encryption == mailurl.EncImplicitTLS || c.Encryption == mailurl.EncAuto && c.Port == mailurl.ImplicitTLSPort
	if beginsWithTLS {
		conn = tls.Client(conn, secure)
	}
	client, err := smtp.NewClient(conn, c.Host)
	if err != nil {
		return nil, err
	}
	name := c.ClientHost
	if name == "auto" {
		hostname, _ := os.Hostname() // without one, the address serves
		name = greetingName(hostname, conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr())
	}
	if err := client.Hello(name); err != nil {
		return nil, err
	}
	switch offered, _ := client.Extension("STARTTLS"); {
	case beginsWithTLS, !c.UseStartTLS:
	case offered:
		err = client.StartTLS(secure)
	case c.RequireStartTLS:
		err = errNoStartTLS
	}
	return client, err
}

// greetingName is a fully qualified name, or else an address literal, as RFC 5321, 4.1.4 asks.
func greetingName(hostname string, local netip.Addr) string {
	switch local = local.Unmap().WithZone(""); {
	case strings.Contains(hostname, ".") && !strings.HasPrefix(hostname, "localhost."):
		return hostname
	case local.Is6():
		return "[IPv6:" + local.String() + "]"
	}
	return "[" + local.String() + "]"
}

func (c mailer) auth() smtp.Auth {
	switch {
	case c.Auth == mailurl.AuthTypes.Plain, c.Auth == mailurl.AuthTypes.Unknown && c.Username != "":
		return smtp.PlainAuth("", c.Username, c.Password, c.Host)
	case c.Auth == mailurl.AuthTypes.CRAMMD5:
		return smtp.CRAMMD5Auth(c.Username, c.Password)
	}
	return nil
}

// compose returns the mail in 7 bits, which every relay passes on unchanged.
func (c mailer) compose(m delivery.Message, now time.Time) []byte {
	var text bytes.Buffer
	header := func(name, value string) { text.WriteString(name + ": " + value + "\r\n") }
	from := mail.Address{Name: cmp.Or(c.FromName, "clusterd"), Address: c.FromAddress}
	_, domain, qualified := strings.Cut(c.FromAddress, "@")
	header("Date", now.Format(time.RFC1123Z))
	if qualified {
		header("From", from.String())
	} else { // a local relay completes it
		header("From", c.FromAddress)
	}
	header("To", c.ToAddresses[0])
	header("Subject", strings.ReplaceAll(mime.QEncoding.Encode("utf-8", titled(c.Subject, m)), "?= =?", "?=\r\n =?"))
	header("Message-ID", "<"+rand.Text()+"@"+cmp.Or(domain, "clusterd.invalid")+">")
	header("Auto-Submitted", "auto-generated")
	header("MIME-Version", "1.0")
	header("Content-Type", "text/plain; charset=utf-8")
	header("Content-Transfer-Encoding", "quoted-printable")
	text.WriteString("\r\n")
	body := quotedprintable.NewWriter(&text)
	fmt.Fprintln(body, m.Text)
	body.Close() // a buffer takes everything
	return text.Bytes()
}
