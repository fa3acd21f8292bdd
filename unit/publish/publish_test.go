package publish

import (
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
)

func TestParse(t *testing.T) {
	for _, test := range []struct{ text, want, err string }{
		{text: "80", want: "80/tcp"},
		{text: "8080:80", want: "8080:80/tcp"},
		{text: "53:53/UDP", want: "53:53/udp"},
		{text: "127.0.0.1:8080:80", want: "127.0.0.1:8080:80/tcp"},
		{text: "127.0.0.1::80", want: "127.0.0.1::80/tcp"},
		{text: "[::1]:8080:80", want: "[::1]:8080:80/tcp"},
		{text: "::1:8080:80", want: "[::1]:8080:80/tcp"},
		{text: "8000-8002:9000-9002/sctp", want: "8000-8002:9000-9002/sctp"},
		{text: "8000-8010:80", want: "8000-8010:80/tcp"},
		{text: ":80", want: "80/tcp"},
		{text: "", err: errForm.Error()},
		{text: "0:80", err: `"0" is not a port of the machine; ` + errForm.Error()},
		{text: "80:0", err: errForm.Error()},
		{text: "70000", err: errForm.Error()},
		{text: "80/icmp", err: "pin:are-tcp-udp-and-sctp icmp"},
		{text: "80/", err: "pin:are-tcp-udp-and-sctp-2"},
		{text: "web:80:80", err: "pin:not-address web"},
		{text: "[10.0.0.1]:80:80", err: "pin:not-address-2 [10.0.0.1]"},
		{text: "1-2:80-90", err: "pin:ports-of-machine 2 11"},
		{text: "10.0.0.1:80:80:80", err: "pin:not-address-3 10.0.0.1:80"},
		{text: "80:80:80:80:80", err: "pin:not-address-4 80:80:80"},
		{text: "1:2:3:4:5:6:7:8:80:80", want: "[1:2:3:4:5:6:7:8]:80:80/tcp"},
	} {
		p, err := Parse(test.text)
		switch {
		case err != nil && !golden.Equal(t, err.Error(), test.err):
			t.Errorf("%q: %v; want %q", test.text, err, test.err)
		case err == nil && (test.err != "" || p.String() != test.want):
			t.Errorf("%q is %s; want %s%s", test.text, p, test.want, test.err)
		}
	}
}

func TestParseExpose(t *testing.T) {
	for text, want := range map[string]string{"80": "80/tcp", "8000-8010/udp": "8000-8010/udp"} {
		if p, err := ParseExpose(text); err != nil || p.String() != want {
			t.Errorf("%q is %s, %v; want %s", text, p, err, want)
		}
	}
	for _, text := range []string{"", "80:80", "x", "9-8", "80/x"} {
		if p, err := ParseExpose(text); err == nil {
			t.Errorf("%q is taken for %s", text, p)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"80", "127.0.0.1:1-3:1-3/udp", "[::]:1:1", "::1"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(p.String()); err != nil || again != p {
			t.Fatalf("%q is %+v, and written as %s it is %+v, %v", text, p, p, again, err)
		}
	})
}
