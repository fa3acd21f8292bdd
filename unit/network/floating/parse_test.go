package floating

import (
	"strings"
	"testing"
)

var addresses = []struct{ text, want string }{
	{"192.0.2.53/24", "192.0.2.53/24"},
	{"192.0.2.255/23", "192.0.2.255/23"},
	{"192.0.2.0/31", "192.0.2.0/31"},
	{"192.0.2.255/32", "192.0.2.255/32"},
	{"2001:DB8:0::53/64", "2001:db8::53/64"},
	{"2001:db8::ffff:ffff:ffff:ffff/64", "2001:db8::ffff:ffff:ffff:ffff/64"},
	{"192.0.2.53", "it is not an IP address with the prefix length"},
	{"192.0.2.53/33", "it is not an IP address"},
	{"fe80::1%eth0/64", "it is not an IP address"},
	{"192.0.2.0/24", "it is the address of the network itself"},
	{"2001:db8::/64", "it is the address of the network itself"},
	{"192.0.2.255/24", "it is the network's broadcast address"},
	{"192.0.2.7/30", "it is the network's broadcast address"},
	{"127.0.0.2/8", "a loopback"},
	{"169.254.0.9/16", "a loopback"},
	{"224.0.0.18/24", "a loopback"},
	{"0.0.0.0/0", "a loopback"},
	{"::ffff:192.0.2.53/120", "a loopback"},
}

func TestParse(t *testing.T) {
	for _, tt := range addresses {
		p, err := Parse(tt.text)
		got := p.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%q: got %s, want %s", tt.text, got, tt.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, tt := range addresses {
		f.Add(tt.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(first.String()); err != nil || again != first {
			t.Fatalf("%q is %s, and after a round trip %s: %v", text, first, again, err)
		}
	})
}
