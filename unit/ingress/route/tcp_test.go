package route

import (
	"strings"
	"testing"
)

func TestTCPLines(t *testing.T) {
	for line, want := range map[string]string{
		"tcp://:2222 port=22 confirm=always":  "tcp://:2222 port=22 confirm=always",
		"tcp://:5432 allow=192.0.2.0/24":      "tcp://:5432 port=5432 allow=192.0.2.0/24",
		"tcp://:25 tcp://:0587":               "tcp://:25 port=25, tcp://:587 port=587",
		"tcp://:25 proxy-protocol=v1":         "tcp://:25 port=25 proxy-protocol=v1",
		"db.example tcp://:5432 allow=none":   "db.example allow=none, tcp://:5432 port=5432 allow=none",
		"tcp://git.example:22":                "only a colon and a port",
		"tcp://2222":                          "write it as in Route=tcp://:2222 port=22",
		"tcp:2222":                            "write it as in Route=tcp://:2222 port=22",
		"tcp://:0":                            "not a port from 1 to 65535",
		"tcp://:2000-2010":                    "not a port from 1 to 65535",
		"tcp://:22/repo":                      "not a port from 1 to 65535",
		"tcp://:443":                          "serves the routes with host names",
		"tcp://:7429":                         "clusterd itself uses",
		"udp://:53":                           "publish the port",
		"kv.example:6379":                     "for another protocol as in Route=tcp://",
		"6379":                                "for another protocol as in Route=tcp://",
		"ssh://git.example":                   "for another protocol as in Route=tcp://",
		"https://shop.example":                "without a scheme",
		"tcp://:22 password=admins":           "it is for HTTP",
		"tcp://:22 auth=/verify":              "it is for HTTP",
		"shop.example tcp://:22 sticky=yes":   "it is for HTTP",
		"tcp://:22 redirect=example.org":      "it is for HTTP",
		"tcp://:22 proxy-protocol=yes":        "it can only be v1 or v2",
		"shop.example proxy-protocol=v2":      "it is for TCP routes",
		"tcp://:22 confirm=no confirm-with=a": "no effect unless answers wait",
	} {
		rules, err := ParseLine(strings.Fields(line))
		var got []string
		for _, r := range rules {
			got = append(got, r.String())
		}
		isRight := strings.Join(got, ", ") == want
		if err != nil {
			isRight = strings.Contains(err.Error(), want)
		}
		if !isRight {
			t.Errorf("%s: got %q, %v; want %s", line, got, err, want)
		}
	}
}

func TestNoNameOrWildcardCoversAPort(t *testing.T) {
	port := TCP(2222).Host
	if _, err := ParseHost(string(port)); err == nil || port.Wildcard() != "" || Host("*.example.org").Includes(port) {
		t.Errorf("%s passes for a host name", port)
	}
}
