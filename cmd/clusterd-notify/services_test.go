package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/calls/delivery"
)

const slackURL = "https://hooks.slack.com/services/T00000000/B00000000/hunter2hunter2hunter2hunter2"

func message() delivery.Message {
	return delivery.Message{Title: "web failed", Text: "``` @everyone <!here>\n.\nBcc: x", New: 1}
}

// toMock delivers with a transport that connects to a local server, whatever the URL says.
func toMock(r delivery.Request, status int) (result delivery.Result, requests string) {
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests += fmt.Sprintf("%s %s%s [%s|%s] %s", r.Method, r.Host, r.URL, r.Header.Get("Title"), r.Header.Get("Authorization"), body)
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		if status != http.StatusOK {
			io.WriteString(w, r.URL.String())
		} else if r.Host != "hooks.slack.com" {
			io.WriteString(w, "{}")
		}
	}))
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", mock.Listener.Addr().String())
	}
	r.Message = message()
	result = deliver(r, &http.Transport{DialContext: dial, DialTLSContext: dial})
	mock.Close()
	return result, requests
}

func TestFormats(t *testing.T) {
	for url, want := range map[string]string{
		"ntfy://:hunter2@ntfy.test/topic?title=prod": "ntfy POST ntfy.test/topic [prod web failed|Basic Omh1bnRlcjI=] " + message().Text,
		"https://ntfy.sh/hunter2":                    "ntfy POST ntfy.sh/hunter2 [web failed|] " + message().Text,
		slackURL:                                     "slack POST " + slackURL[len("https://"):] + " [|] {\"text\":\"```\\nweb failed\\n\\n''' @everyone &lt;!here&gt;\\n.\\nBcc: x\\n```\"}",
		"https://discord.com/api/webhooks/1/hunter2": "discord POST discord.com/api/v10/webhooks/1/hunter2?wait=true [|] " +
			"{\"allowed_mentions\":{\"parse\":[]},\"content\":\"```\\nweb failed\\n\\n''' @everyone \\u003c!here\\u003e\\n.\\nBcc: x\\n```\",\"flags\":4,\"username\":\"clusterd\"}",
		"https://u:p@hook.test/hunter2?a=b": "webhook POST hook.test/hunter2?a=b [|Basic dTpw] " +
			"{\"title\":\"web failed\",\"text\":\"``` @everyone \\u003c!here\\u003e\\n.\\nBcc: x\",\"cluster\":\"\",\"new\":1,\"over\":0,\"open\":0}",
	} {
		if result, got := toMock(delivery.Request{URL: url}, http.StatusOK); result.Failure != "" || result.Kind+" "+got != want {
			t.Errorf("%s: %v\n got %s %s\nwant %s", url, result, result.Kind, got, want)
		}
		if result, got := toMock(delivery.Request{URL: url, CheckOnly: true}, http.StatusOK); result.Failure != "" || got != "" {
			t.Errorf("%s: a check gives %v, and requests %q", url, result, got)
		}
		for _, status := range []int{302, 404, 429, 503} {
			result, got := toMock(delivery.Request{URL: url}, status)
			if !strings.HasPrefix(result.Failure, fmt.Sprint("HTTP status ", status)) || strings.Contains(result.Failure, "hunter2") || strings.Count(got, " [") != 1 {
				t.Errorf("%s: status %d gives %q, after %s", url, status, result.Failure, got)
			}
		}
	}
	if result, got := toMock(delivery.Request{URL: "http://monitor.test/up", Heartbeat: true}, http.StatusOK); result.Failure != "" || got != "GET monitor.test/up [|] " {
		t.Errorf("a heartbeat gives %v, and requests %q", result, got)
	}
}

func TestNtfyWithASelfSignedCertificate(t *testing.T) {
	mock := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "{}")
	}))
	defer mock.Close()
	for options, accepted := range map[string]bool{
		"": false, "?skiptlsverify=yes": true, "?disabletlsverification=yes": true,
	} {
		r := delivery.Request{URL: "ntfy://" + mock.Listener.Addr().String() + "/topic" + options, Message: message()}
		if result := deliver(r, &http.Transport{}); (result.Failure == "") != accepted {
			t.Errorf("%q: %v", options, result)
		}
	}
}

func TestRefusedURLsAreNotRepeated(t *testing.T) {
	const addresses = "/?from=a@x.test&to=b@x.test"
	for _, url := range []string{"", "hunter2", "ntfy:///hunter2", "ntfy://hunter2.test", "ntfy://x.test/t?auth=hunter2", "gopher://hunter2",
		"https://hooks.slack.com/services/hunter2", "https://discord.com/hunter2", "https://x.test/hunter2\n",
		"smtp://u:hunter2/x@x.test" + addresses, "smtp://u:1#hunter2@x.test" + addresses, "smtp://u:hunter2%W@x.test" + addresses,
		"smtp://x.test" + addresses + ",hunter2@x.test", "smtp://x.test" + addresses + "&to=hunter2@x.test", "smtp://hunter2.test/?from=a@x.test",
		"smtp://u:hunter2@x.test" + addresses + "&auth=OAuth2", "smtp://u@x.test" + addresses + "&refreshtoken=hunter2",
		"smtp://hunter2.test:70000" + addresses, "smtp://x.test" + addresses + "&hunter2=yes",
		"smtp://hunter2.test/?to=b@x.test",
	} {
		if result, _ := toMock(delivery.Request{URL: url, CheckOnly: true}, http.StatusOK); result.Failure == "" || strings.Contains(result.Failure, "hunter2") {
			t.Errorf("%q: %v", url, result)
		}
	}
}

func TestRefusedPasswordHasAFixThatWorks(t *testing.T) {
	check := func(password string) string {
		result, _ := toMock(delivery.Request{URL: "ntfy://u:" + password + "@x.test/topic", CheckOnly: true}, http.StatusOK)
		return result.Failure
	}
	for _, c := range "^|{[<\"\\ /#?%" {
		if refusal, encoded := check("a"+string(c)), check(fmt.Sprintf("a%%%X", c)); !strings.Contains(refusal, "all but letters and digits") || encoded != "" {
			t.Errorf("%q gives %q, and encoded %q", c, refusal, encoded)
		}
	}
}

// mailTo delivers to a local mail server that gives these answers to AUTH and QUIT.
func mailTo(t *testing.T, auth, quit string) (delivery.Result, string) {
	return mailOver(t, "", "", auth, quit)
}

// mailOver is mailTo with a server that has TLS, STARTTLS or neither, and with options for the URL.
func mailOver(t *testing.T, encryption, options, auth, quit string) (delivery.Result, string) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	heard := make(chan string, 1)
	go func() {
		all := ""
		defer func() { heard <- all }()
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		if encryption == "TLS" {
			conn = tls.Server(conn, certified.TLS)
		}
		c := textproto.NewConn(conn)
		c.PrintfLine("220 mock")
		for line, err := c.ReadLine(); err == nil; line, err = c.ReadLine() {
			switch all += line + "\n"; strings.Split(line, " ")[0] {
			case "EHLO":
				c.PrintfLine("250-mock\r\n250 %s", encryption)
			case "STARTTLS":
				c.PrintfLine("220 go on")
				c = textproto.NewConn(tls.Server(conn, certified.TLS))
			case "AUTH":
				c.PrintfLine("%s", auth)
			case "DATA":
				c.PrintfLine("354 go on")
				text, _ := c.ReadDotBytes()
				all += string(text)
				c.PrintfLine("250 ok")
			case "QUIT":
				if quit != "" {
					c.PrintfLine("%s", quit)
				}
				return
			default:
				c.PrintfLine("250 ok")
			}
		}
	}()
	for key, address := range map[string]string{"&from=": "a+1@x.test", "&to=": "b+2@x.test"} {
		if !strings.Contains(options, key) {
			options += key + address
		}
	}
	url := "smtp://me@x.test:a%2Fb@" + listener.Addr().String() + "/?" + options[1:]
	result := deliver(delivery.Request{URL: url, Message: message()}, new(http.Transport))
	listener.Close()
	return result, <-heard
}

func TestMail(t *testing.T) {
	for _, quit := range []string{"221 bye", "\x00\x1a", "421 closing", ""} { // some servers end badly, after they have taken the mail
		result, heard := mailTo(t, "235 ok", quit)
		if strings.Contains(heard, "EHLO localhost") {
			t.Error("providers refuse the greeting localhost")
		}
		for _, want := range []string{"AUTH PLAIN AG1lQHgudGVzdABhL2I=\n", "RCPT TO:<b+2@x.test>", "From: \"clusterd\" <a+1@x.test>\n",
			"Message-ID: <", "Content-Transfer-Encoding: quoted-printable\n", "Subject: web failed\n", "\n\n" + message().Text + "\nQUIT"} {
			if result.Failure != "" || !strings.Contains(heard, want) {
				t.Errorf("%v; want %q in:\n%s", result, want, heard)
			}
		}
	}
	for answer, want := range map[string]string{"535 a/b is wrong": "code 535; check the user", "504 a/b": "AUTH PLAIN", "454 a/b": "temporary"} {
		if result, _ := mailTo(t, answer, ""); !strings.Contains(result.Failure, want) || strings.Contains(result.Failure, "a/b") {
			t.Errorf("%s gives %v, want %q", answer, result, want)
		}
	}
}
