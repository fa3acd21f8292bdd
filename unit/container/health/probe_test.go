package health

import (
	"reflect"
	"strings"
	"testing"
)

var probes = map[string]string{
	"http://:8080/up interval=10s":          "http://:8080/up interval=10s",
	"http://localhost:80":                   "http://:80/",
	"http://:80?a=b host=shop.example.org":  "http://:80/?a=b host=shop.example.org",
	"tcp://[::1]:5432 retries=5 timeout=2":  "tcp://[::1]:5432 timeout=2s retries=5",
	"/bin/check timeout=1 -q retries=2":     "/bin/check timeout=1 -q retries=2",
	"https://:443/":                         "https:// can't be checked",
	"http://db:80/":                         "looks up no name",
	"http:///up":                            "names no port",
	"http://:65536/":                        "names no port",
	"tcp://:80/up":                          "takes no path",
	"http://:80/ü":                          "outside ASCII",
	"http://:80/ intervall=1s":              `"intervall=1s" is no option`,
	"http://:80/ interval=1ms":              "too short",
	"tcp://:80 host=a":                      "Host header of an http:// check",
	"curl -f localhost":                     "neither a URL nor an absolute path",
	"http://:80/ start-period=soon retries": "is no option",
}

func TestParseProbe(t *testing.T) {
	defaults := strings.NewReplacer(" interval=0s", "", " timeout=0s", "", " start-period=0s", "", " retries=0", "")
	for text, want := range probes {
		p, err := ParseProbe(strings.Fields(text))
		if err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", text, err, want)
		}
		if got := defaults.Replace(strings.Join(p.Words(), " ")); err == nil && got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseProbe(f *testing.F) {
	for text := range probes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, err := ParseProbe(strings.Split(text, " "))
		if err != nil {
			return
		}
		again, err := ParseProbe(first.Words())
		if err != nil || !reflect.DeepEqual(again, first) {
			t.Fatalf("%+v reads back as %+v, %v", first, again, err)
		}
	})
}
