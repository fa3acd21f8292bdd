package machinecalls

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// forms maps a text to its endpoint; empty: it is refused.
var forms = map[string]string{
	"m1":                        "ssh://m1",
	"root@a.example.org":        "ssh://root@a.example.org",
	"ssh://ada@m1:2222?sudo":    "ssh://ada@m1:2222?sudo",
	"ada@[fd00::1]:22":          "ssh://ada@[fd00::1]:22",
	"ada@corp.example@my_alias": "ssh://ada@corp.example@my_alias",
	"":                          "",
	"-oProxyCommand=x":          "",
	"-F@m1":                     "",
	"%2dF@m1":                   "",
	"a$(id)@m1":                 "",
	"m1;id":                     "",
	"m1,ssh://m2":               "",
	"m1\nEndpoint=x":            "",
	"[fe80::1%25$(id)]":         "",
	"m1:0":                      "",
	"m1:65536":                  "",
	"m1?sudo=x":                 "",
	"ada:secret@m1":             "",
	"https://m1:7421":           "",
	"unix:///run/s":             "",
}

func TestParse(t *testing.T) {
	for text, want := range forms {
		l, err := ParseLogin(text)
		got := ""
		if err == nil {
			got = l.Endpoint()
		} else if strings.Contains(err.Error(), "secret") {
			t.Errorf("the error has the password: %v", err)
		}
		if got != want {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

// A login reads back the same, and reaches ssh as plain words.
func FuzzParse(f *testing.F) {
	for text := range forms {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		l, err := ParseLogin(text)
		if err != nil {
			return
		}
		if again, err := ParseLogin(l.Endpoint()); again != l {
			t.Fatalf("%+v came back as %+v, %v", l, again, err)
		}
		for _, word := range []string{l.User, l.Host, l.Port} {
			if strings.HasPrefix(word, "-") || strings.ContainsAny(word, " \n\t'\"`$;&|<>(){}\\%,*") {
				t.Fatalf("%q has the word %q", text, word)
			}
		}
		host := ""
		_, err = api.DialWith(l.Endpoint(), api.Options{Tunnel: func(_ string, c api.SSHCommand) api.Tunnel {
			host += strings.Join(c[len(c)-3:len(c)-1], " ")
			return nil
		}})
		if host != "-- "+l.Host {
			t.Fatalf("%q: ssh gets %q, %v", text, host, err)
		}
	})
}
