package route

import (
	"strings"
	"testing"
)

var routes = []struct{ text, want string }{
	{"shop.example.org", "shop.example.org"},
	{"Shop.Example.ORG./API/", "shop.example.org/API"},
	{"intranet", "intranet"},
	{"*.example.org/a/b", "*.example.org/a/b"},
	{"xn--bcher-kva.example/", "xn--bcher-kva.example"},
	{"1.example", "1.example"},
	{"", `error: "" is not a label`},
	{"/api", `error: "" is not a label`},
	{"a..example", `error: "" is not a label`},
	{"a_b.example", `error: "a_b" is not a label`},
	{"-a.example", `error: "-a" is not a label`},
	{"a.*.example", `error: "*" is not a label`},
	{"*a.example", `error: "*a" is not a label`},
	{"*", `error: "*" is not a label`},
	{"*.org", "error: a wildcard needs two labels"},
	{"bücher.example", "error: an international host name"},
	{"\u212aelvin.example", "error: an international host name"}, // its lower case is in ASCII
	{"https://shop.example", "error: it takes a host name, without a scheme"},
	{"shop.example:443", "error: it takes a host name"},
	{"192.0.2.1", "error: it takes a host name"},
	{"[2001:db8::1]", "error: it takes a host name"},
	{strings.Repeat("a", 64) + ".example", "error: \"aaaa"},
	{strings.Repeat("a.", 127) + "a", "error: the host name has 255 bytes"},
	{"shop.example/" + strings.Repeat("a", PathMax), "error: the path has 1025 bytes"},
	{"shop.example/api/*", "error: a path covers all"},
	{"shop.example/a?b", "error: a path covers all"},
	{"shop.example/a%2fb", "error: a path covers all"},
	{"shop.example/a//b", "error: the path has an empty segment"},
	{"shop.example/a/../b", "error: the path has an empty segment"},
}

func TestParse(t *testing.T) {
	for _, tt := range routes {
		r, err := Parse(tt.text)
		got := r.String()
		if err != nil {
			got = "error: " + err.Error()
		}
		if got != tt.want && (err == nil || !strings.HasPrefix(tt.want, "error: ") || !strings.HasPrefix(got, tt.want)) {
			t.Errorf("%q: got %s, want %s", tt.text, got, tt.want)
		}
	}
}

func TestIncludes(t *testing.T) {
	for other, want := range map[Host]bool{
		"*.example.org": true, "a.example.org": true, "a.b.example.org": true, "*.b.example.org": true,
		"example.org": false, "badexample.org": false, "a.example.org.test": false,
	} {
		if got := Host("*.example.org").Includes(other); got != want {
			t.Errorf("*.example.org includes %s: %v", other, got)
		}
	}
	if Host("example.org").Includes("a.example.org") {
		t.Error("a name without a wildcard includes one below it")
	}
}

func FuzzParse(f *testing.F) {
	for _, tt := range routes {
		f.Add(tt.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(first.String()); err != nil || again != first {
			t.Fatalf("%q is %+v, and after a round trip %+v: %v", text, first, again, err)
		}
		if strings.Trim(strings.TrimPrefix(string(first.Host), "*."), "abcdefghijklmnopqrstuvwxyz0123456789-.") != "" {
			t.Fatalf("%q has the host %q", text, first.Host)
		}
	})
}
