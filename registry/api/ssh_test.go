package api

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSSHArgs(t *testing.T) {
	for name, want := range map[string]string{
		"ssh://m1":             "-T -- m1 clusterctl dial-stdio",
		"ssh://ada@m1:2222":    "-T -l ada -p 2222 -- m1 clusterctl dial-stdio",
		"ssh://[fd00::1]":      "-T -- fd00::1 clusterctl dial-stdio",
		"ssh://-oX=y":          "-T -- -oX=y clusterctl dial-stdio",
		"ssh://ada@m1?sudo":    "-T -l ada -- m1 sudo -n clusterctl dial-stdio",
		"ssh://ada@m1?tls":     "-T -l ada -- m1 clusterctl dial-stdio tls",
		"ssh://m1?tls?sudo":    "write it as ssh://user@host",
		"ssh://m1?sudo=rm":     "write it as ssh://user@host",
		"ssh://":               "write it as ssh://user@host",
		"ssh://m1/run/socket":  "write it as ssh://user@host",
		"ssh://ada:secret@m1/": "write it as ssh://user@host",
		"ssh://ada:secret@m1":  "leave the password out",
	} {
		args, err := sshArgs(name)
		if got := strings.Join(args, " "); err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
}

// What ssh says when it can't connect is what the user reads.
func TestSSHSaysWhy(t *testing.T) {
	for _, c := range []struct {
		script string
		exit   int
		want   string
	}{
		{"echo Warning: x >&2; echo 'm1: Connection refused' >&2; exit 255", ExitNoAnswer, "connect to ssh://m1: m1: Connection refused"},
		{"head -c 1 >/dev/null; echo 'ada@m1: Permission denied (publickey).' >&2; exit 255", ExitRefused, "connect to ssh://m1: ada@m1: Permission denied (publickey)."},
		{"sleep 20 </dev/null >/dev/null & echo 'clusterctl: connect to unix:///s: no such file' >&2; exit 7", ExitNoAnswer, "no such file"},
		{"echo 'sudo: a password is required' >&2; exit 1", ExitRefused, "clusterctl machine add m1"},
		{"echo 'Host key verification failed.' >&2; exit 255", ExitNoAnswer, "log in there with ssh"},
		{"echo 'sh: clusterctl: not found' >&2; exit 127", ExitNoAnswer, "clusterctl has to be installed there, too"},
		{"echo 'This account is currently not available.'; exit 1", ExitNoAnswer, "connect to ssh://m1: This account is currently not available."},
		{"echo 'clusterctl: connect to unix:///s: permission denied' >&2; exit 5", ExitRefused, "connect to ssh://m1: connect to unix:///s: permission denied"},
	} {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte("#!/bin/sh\n"+c.script+"\n"), 0o755))
		t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
		client, err := Dial("ssh://m1", nil)
		must(t, err)
		begun := time.Now()
		if _, err := client.Version(t.Context()); time.Since(begun) > 10*time.Second {
			t.Errorf("%s: it took %v to say so", c.script, time.Since(begun))
		} else if ExitCode(err) != c.exit || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: exit %d, %v; want %d, %q", c.script, ExitCode(err), err, c.exit, c.want)
		}
		client.Close()
	}
}

// What a shell prints before clusterctl runs there is left out.
func TestSSHWithAGreeting(t *testing.T) {
	dir := t.TempDir()
	script := `#!/bin/sh
echo 'Welcome to m1!'; printf 'You have mail. '
end=$(printf '\r')
while read -r line; do
	[ "$line" != "$end" ] || printf 'HTTP/1.1 200 OK\r\nContent-Length: 17\r\n\r\n{"version":"v99"}'
done
`
	must(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	client, err := Dial("ssh://m1", nil)
	must(t, err)
	defer client.Close()
	if v, err := client.Version(t.Context()); err != nil || v.Version != "v99" {
		t.Errorf("%+v, %v", v, err)
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// An ssh that ends after it has carried a change has perhaps delivered it.
func TestAChangeIsNotRepeatedAfterSSHEnds(t *testing.T) {
	dir := t.TempDir()
	script := `#!/bin/sh
end=$(printf '\r')
while read -r line; do
	case $line in
	POST*) echo 'Connection to m1 closed by remote host.' >&2; exit 255;;
	"$end") printf 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}';;
	esac
done
`
	must(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	other := serveAt(t, func(http.ResponseWriter, *http.Request) { t.Error("the change was sent again") })
	client, err := Dial("ssh://m1,"+other, nil)
	must(t, err)
	defer client.Close()
	if _, err := client.Apply(t.Context(), Apply{}); ExitCode(err) != ExitNoAnswer || !strings.Contains(err.Error(), "closed by remote host") {
		t.Errorf("exit %d, %v", ExitCode(err), err)
	}
}
