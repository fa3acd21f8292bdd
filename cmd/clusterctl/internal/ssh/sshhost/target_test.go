package sshhost

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestParseTarget(t *testing.T) {
	for text, want := range map[string]string{
		"Web_1":                   "-- Web_1",
		"root@a.example.org":      "-l root -- a.example.org",
		"ssh://ann@a:2222":        "-l ann -p 2222 -- a",
		"ann@example.org@a":       "-l ann@example.org -- a",
		"2001:db8::1":             "-- 2001:db8::1",
		"root@2001:db8::1:22":     "-l root -- 2001:db8::1:22",
		"root@[2001:db8::1]:2222": "-l root -p 2222 -- 2001:db8::1",
	} {
		got, err := ParseTarget(text)
		if err != nil || strings.Join(got.args(), " ") != want {
			t.Errorf("%s: got %q, %v; want %s", text, got.args(), err, want)
		}
		if again, err := ParseTarget(got.String()); again != got {
			t.Errorf("%s is read back as %s, %v", got, again, err)
		}
	}
	for _, text := range []string{"", "root@", "-v", "a b", "a,b", "a:ssh", "a:65536", "a/b", "https://a", "root:secret@a", "a\n"} {
		if got, err := ParseTarget(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
}

func TestResolveFollowsTheConfiguration(t *testing.T) {
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		t.Skip(err)
	}
	dir := programs(t, map[string]string{"ssh": ssh + ` -F "$DIR/config" "$@"`})
	const config = "Host alias\nPort 2222\nHost inner\nProxyJump alias\nHost tunnel\nProxyCommand false\nHost *\nHostName 192.0.2.1\n"
	if err := os.WriteFile(dir+"/config", []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]string{"alias": "[192.0.2.1:2222]", "inner": "[192.0.2.1:22]", "tunnel": "[]"} {
		if got := fmt.Sprint(Target{Host: host}.Resolve(t.Context())); got != want {
			t.Errorf("%s: got %s, want %s", host, got, want)
		}
	}
}
