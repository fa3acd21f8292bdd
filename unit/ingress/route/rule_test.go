package route

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// goodLines have their rules in canonical form.
var goodLines = [][2]string{
	{"a.org B.org/x/", "[a.org b.org/x]"},
	{"a.org/x=y", "[a.org/x=y]"},
	{"a.org b.org port=081", "[a.org port=81 b.org port=81]"},
	{"a.org backend=http", "[a.org]"},
	{"a.org certificate=cluster password=p backend=https", "[a.org backend=https password=p certificate=cluster]"},
	{"a.org allow=2001:DB8::/32,192.0.2.1,192.0.2.1/32", "[a.org allow=192.0.2.1/32,2001:db8::/32]"},
	{"a.org confirm=replicated port=81", "[a.org port=81 confirm=replicated]"},
	{"a.org confirm=no", "[a.org confirm=no]"},
	{"a.org confirm-get=yes confirm=replicated", "[a.org confirm=replicated confirm-get=yes]"},
	{"a.org confirm-except=c confirm-with=a,b confirm=always", "[a.org confirm=always confirm-with=a,b confirm-except=c]"},
	{"a.org confirm-get=yes", "[a.org confirm-get=yes]"},
	{"a.org allow=none", "[a.org allow=none]"},
	{"a.org auth-signin=/in auth=/a?b=c&d=%2F auth-headers=X-User,X-Id-*", "[a.org auth=/a?b=c&d=%2F auth-headers=X-User,X-Id-* auth-signin=/in]"},
	{"a.org auth=http://[::1]:9091", "[a.org auth=http://[::1]:9091]"},
	{"a.org auth=https://b.org?rd=https://me@c.org", "[a.org auth=https://b.org?rd=https://me@c.org]"},
	{"*.a.org redirect=A.org. allow=::1", "[*.a.org allow=::1/128 redirect=a.org]"},
}

// badLines have a part of their errors.
var badLines = [][2]string{
	{"password=p", "options cover only their own line"},
	{"port=80 a.org", "follow its routes"},
	{"a.org password=p b.org", "b.org: it follows an option"},
	{"a.org allow=::1 10.0.0.0/8", "commas between the items"},
	{"a.org,password=p", "no such option"},
	{"a.org password = p", "no such option; use port=, backend="},
	{"a.org pasword=p", "no such option; use password="},
	{"a.org Allow=::1", "use allow="},
	{"a.org password=", "the value is empty; write it as in password=admins"},
	{"a.org allow= ::1", "the value is empty"},
	{"a.org allow=::1 allow=::2", "allow=::2: the line has allow= already"},
	{"a.org port=0", "not a port"},
	{"a.org port=65536", "not a port"},
	{"a.org backend=h2c", "can only be http or https"},
	{"a.org certificate=tls", "can only be cluster"},
	{"a.org confirm=yes", "write it as in confirm=always"},
	{"a.org redirect=b.org confirm-get=yes", "confirm-get=yes: it has no effect unless answers wait"},
	{"a.org confirm=no confirm-with=db", "confirm-with=db: it has no effect unless answers wait"},
	{"a.org confirm=always confirm-get=no", "can only be yes"},
	{"a.org confirm=always confirm-except=a,,b", "the list has an empty name"},
	{"a.org redirect=b.org confirm=replicated", "confirm=replicated: it contradicts redirect="},
	{"a.org allow=::1, ::2", "blank after a comma"},
	{"a.org allow=none,::1", `"none" is neither`},
	{"a.org allow=fe80::1%eth0", "is neither"},
	{"a.org allow=010.0.0.1", "is neither"},
	{"a.org allow=192.0.2.7/2", "the address 192.0.2.7 or the network 192.0.0.0/2"},
	{"a.org allow=::ffff:192.0.2.1", "matches no caller"},
	{"a.org allow=::1" + strings.Repeat(",::1", NetworksMax), "257 networks"},
	{"a.org password=../p", "name of a secret"},
	{"a.org auth=b.org/a", "must begin with"},
	{"a.org auth=//b.org/a", "must begin with"},
	{"a.org auth=file:///a", "must begin with"},
	{"a.org auth=https", "no valid host"},
	{"a.org auth=https://::1/a", "no valid host"},
	{"a.org auth=https://b.org:x/", "its port"},
	{"a.org auth=https://me:word@b.org/", "a user or a password"},
	{"a.org auth=/a#b", "it has a #"},
	{`a.org auth=/a auth-signin=/\b.org`, "must escape"},
	{"a.org auth=/a%2", "hexadecimal"},
	{"a.org auth=/" + strings.Repeat("a", ValueMax), "2049 bytes"},
	{"a.org auth-headers=A", "no effect without auth="},
	{"a.org auth-signin=/a", "no effect without auth="},
	{"a.org auth=/a auth-headers=*", "not the name of a header"},
	{"a.org auth=/a auth-headers=A,", "not the name of a header"},
	{"a.org auth=/a auth-headers=A,HOST", "host belongs to the protocol"},
	{"a.org auth=/a auth-headers=Content-*", "content-length belongs to the protocol"},
	{"a.org redirect=https://b.org", "without a scheme or a path"},
	{"a.org redirect=*.b.org", "one host name"},
	{"a.org redirect=b.org port=80", "port=80: it contradicts redirect="},
	{"a.org backend=https redirect=b.org", "it contradicts redirect="},
}

func TestParseLine(t *testing.T) {
	for _, tt := range goodLines {
		if rules, err := ParseLine(strings.Fields(tt[0])); fmt.Sprint(rules) != tt[1] {
			t.Errorf("%s: got %v, %v", tt[0], rules, err)
		}
	}
	for _, tt := range badLines {
		if _, err := ParseLine(strings.Fields(tt[0])); !strings.Contains(fmt.Sprint(err), tt[1]) {
			t.Errorf("%.80s: got %v, want %s", tt[0], err, tt[1])
		}
	}
}

func TestRedirectLoop(t *testing.T) {
	for lines, want := range map[string]string{
		"a redirect=b":                                   "",
		"a redirect=b; b redirect=c; c":                  "",
		"a redirect=a":                                   "a -> a",
		"a/x redirect=a; a":                              "a/x -> a/x",
		"a redirect=b; b redirect=c; c redirect=b":       "a -> b -> c -> b",
		"a/x redirect=b; b redirect=a":                   "a/x -> b/x -> a/x",
		"a/x redirect=b; b redirect=a; b/x":              "",
		"a/xy redirect=b; b/x redirect=a":                "",
		"*.a.org redirect=w.a.org":                       "*.a.org -> w.a.org -> w.a.org",
		"*.a.org redirect=w.a.org; w.a.org/only/a/path ": "",
	} {
		var rules []Rule
		for line := range strings.SplitSeq(lines, ";") {
			some, err := ParseLine(strings.Fields(line))
			if err != nil {
				t.Fatal(err)
			}
			rules = append(rules, some...)
		}
		if got := RedirectLoop(rules, rules[0]); got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

func FuzzParseLine(f *testing.F) {
	for _, tt := range slices.Concat(goodLines, badLines) {
		f.Add(tt[0])
	}
	f.Add("shop.example tcp://:2222 allow=192.0.2.0/24 confirm=always")
	f.Add("tcp://:25 port=2525 proxy-protocol=v2")
	f.Fuzz(func(t *testing.T, line string) {
		rules, err := ParseLine(strings.Split(line, " "))
		if e, ok := errors.AsType[*Error](err); err != nil && (!ok || e.Fix == "") {
			t.Fatalf("an error without a fix: %v", err)
		}
		for _, r := range rules {
			if again, err := ParseLine(strings.Split(r.String(), " ")); !reflect.DeepEqual(again, []Rule{r}) {
				t.Fatalf("%s is read back as %v, %v", r, again, err)
			}
			for _, guard := range []string{" allow=", " password=", " auth="} {
				if strings.Contains(line, guard) != strings.Contains(" "+r.Guards.String(), guard) {
					t.Fatalf("%s differs in%s", r, guard)
				}
			}
			for _, address := range []string{r.Auth.URL, r.Auth.SignIn} {
				if u, err := url.Parse(address); err != nil || u.User != nil {
					t.Fatalf("the proxy can't use %s: %v", address, err)
				}
			}
			RedirectLoop(rules, r)
		}
	})
}
