package main

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/discord"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/chat/slack"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/ntfy"

	"github.com/clusterd/clusterd/registry/calls/delivery"
)

// sendFunc sends one message. Its error may contain the URL.
type sendFunc func(delivery.Message) error

// deliver makes all HTTP requests with transport.
func deliver(r delivery.Request, transport *http.Transport) delivery.Result {
	kind, send, err := open(r, transport)
	if err != nil {
		return delivery.Result{Failure: err.Error()}
	}
	if !r.CheckOnly {
		if err := send(r.Message); err != nil {
			return delivery.Result{Kind: kind, Failure: describe(err)}
		}
	}
	return delivery.Result{Kind: kind}
}

// open reads a URL. Its errors are fixed texts, because those of the parsers quote the URL.
func open(r delivery.Request, transport *http.Transport) (kind string, send sendFunc, err error) {
	client := &http.Client{Transport: strictTransport{transport}}
	u, err := url.Parse(r.URL)
	if err != nil || u.Hostname() == "" || strings.Contains(r.URL, "#") || strings.ContainsFunc(r.URL, unicode.IsSpace) {
		return "", nil, errors.New("that is not a URL with a host; in a password, percent-encode all but letters and digits, such as %2F for / and %5E for ^")
	}
	if _, err := url.ParseQuery(strings.ReplaceAll(u.RawQuery, ";", "%3B")); err != nil {
		return "", nil, errors.New("the part of the URL after ? can't be read; write % as %25")
	}
	web := u.Scheme == "http" || u.Scheme == "https"
	switch {
	case r.Heartbeat && !web:
		return "", nil, errors.New("a heartbeat needs a URL that begins with https:// or http://")
	case r.Heartbeat:
		return "heartbeat", func(delivery.Message) error { return closed(client.Get(r.URL)) }, nil
	case web:
		u = serviceURL(u)
	}
	form := ""
	switch kind = u.Scheme; kind {
	case "http", "https":
		return "webhook", func(m delivery.Message) error {
			body, _ := json.Marshal(m) // it always has a JSON form
			return closed(client.Post(r.URL, "application/json", bytes.NewReader(body)))
		}, nil
	case "ntfy":
		send = openNtfy(u, client, transport)
		form = "ntfy://HOST/TOPIC, or ntfy://:TOKEN@HOST/TOPIC"
	case "slack":
		send = openSlack(u, client)
		form = "https://hooks.slack.com/services/T…/B…/TOKEN"
	case "discord":
		send = openDiscord(u, client)
		form = "https://discord.com/api/webhooks/ID/TOKEN"
	case "smtp":
		kind, send, form = "mail", openMail(u), "smtp://USER:PASSWORD@HOST:587/?from=ADDRESS&to=ADDRESS, with one recipient"
	default:
		return "", nil, errors.New("the URL is of no known service; begin it with https://, http://, ntfy://, smtp://, slack:// or discord://")
	}
	if send == nil {
		return "", nil, errors.New("the URL lacks a part or has an unknown option; write it as " + form)
	}
	return kind, send, nil
}

// serviceURL turns a URL that ntfy, Slack or Discord shows to its users into shoutrrr's form. It
// returns other URLs as they are.
func serviceURL(u *url.URL) *url.URL {
	path := strings.Trim(u.Path, "/")
	switch host := strings.ToLower(u.Host); {
	case host == "ntfy.sh":
		return &url.URL{Scheme: "ntfy", User: u.User, Host: host, Path: u.Path, RawQuery: u.RawQuery}
	case host == "hooks.slack.com" && strings.HasPrefix(path, "services/"):
		token := strings.ReplaceAll(strings.TrimPrefix(path, "services/"), "/", "-")
		return &url.URL{Scheme: "slack", User: url.UserPassword("hook", token), Host: "webhook", RawQuery: u.RawQuery}
	case strings.HasSuffix("."+host, ".discord.com") || host == "discordapp.com":
		_, rest, _ := strings.Cut(path, "webhooks/")
		id, token, _ := strings.Cut(rest, "/")
		return &url.URL{Scheme: "discord", User: url.User(token), Host: id, RawQuery: u.RawQuery}
	}
	return u
}

func closed(answer *http.Response, err error) error {
	if err == nil {
		answer.Body.Close()
	}
	return err
}

// titled puts the title from a URL, if it has one, before that of a message.
func titled(own string, m delivery.Message) string {
	return strings.Join(strings.Fields(own+" "+m.Title), " ")
}

// codeBlock is the message for a chat, which reads no markup inside it.
func codeBlock(own string, m delivery.Message) string {
	return "```\n" + strings.ReplaceAll(titled(own, m)+"\n\n"+m.Text, "`", "'") + "\n```"
}

// The functions below return nil for a URL that their service can't use.

func openNtfy(u *url.URL, client *http.Client, transport *http.Transport) sendFunc {
	var s ntfy.Service
	if s.Initialize(u, nil) != nil {
		return nil
	}
	if s.Config.SkipTLSVerify {
		transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true}
	}
	s.SetHTTPClient(client)
	return func(m delivery.Message) error {
		s.Config.Title = titled(s.Config.Title, m)
		return s.Send(m.Text, nil)
	}
}

func openSlack(u *url.URL, client *http.Client) sendFunc {
	var s slack.Service
	if s.Initialize(u, nil) != nil {
		return nil
	}
	s.SetHTTPClient(client)
	return func(m delivery.Message) error {
		// The title is the text of Slack's message. Anything else would become one attachment for each line.
		s.Config.Title = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(codeBlock(s.Config.Title, m))
		return s.Send("", nil)
	}
}

// suppressEmbeds is the flag that keeps Discord from showing previews of links.
const suppressEmbeds = 1 << 2

func openDiscord(u *url.URL, client *http.Client) sendFunc {
	var s discord.Service
	if s.Initialize(u, nil) != nil || strings.Contains(s.Config.Token, "/") || len(s.Config.Title) > 200 {
		return nil
	}
	once := &singleAttempt{client: client}
	s.SetHTTPClient(once)
	s.Sleeper = once
	s.Config.JSON = true // shoutrrr's own JSON would let a text mention @everyone
	return func(m delivery.Message) error {
		body, _ := json.Marshal(map[string]any{ // it always has a JSON form
			"content": codeBlock(s.Config.Title, m), "username": cmp.Or(s.Config.Username, "clusterd"),
			"allowed_mentions": map[string][]string{"parse": {}}, "flags": suppressEmbeds,
		})
		err := s.Send(string(body), nil)
		return cmp.Or(once.err, err)
	}
}
