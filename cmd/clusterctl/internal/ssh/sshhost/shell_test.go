package sshhost

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// programs puts scripts first in PATH. They find their directory in $DIR.
func programs(t *testing.T, scripts map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range scripts {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\nDIR="+Quote(dir)+"\n"+text+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

// dialLocal returns a shell of this computer, behind a login that prints a greeting.
func dialLocal(t *testing.T, login string) *Shell {
	t.Helper()
	programs(t, map[string]string{"id": "echo 0", "ssh": `for command; do :; done; printf 'Welcome\nuid 7'; echo noise >&2; HOME=$DIR ` + login})
	s, err := new(Dialer).Dial(t.Context(), Target{Host: "a"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func TestScriptsShareOneShellAndLeaveItIntact(t *testing.T) {
	large := make([]byte, 1<<20+1)
	rand.Read(large)
	for _, login := range []string{`sh -c "$command"`, `bash --posix`, `fish --no-config -c "$command"`, `zsh -c "$command"`} {
		t.Run(strings.Fields(login)[0], func(t *testing.T) {
			if _, err := exec.LookPath(strings.Fields(login)[0]); err != nil {
				t.Skip(err)
			}
			s := dialLocal(t, login)
			for _, c := range []struct{ script, stdin, want string }{
				{"echo a; echo b", "", "a\nb <nil>"},
				{"cat", "", " <nil>"},
				{"cat", `it's \n $(id) %s`, `it's \n $(id) %s <nil>`},
				{"printf %s " + Quote("'\"\\\n)}`"), "", "'\"\\\n)}` <nil>"},
				{"sha256sum", string(large), fmt.Sprintf("%x  - <nil>", sha256.Sum256(large))},
				{"exit 3", strings.Repeat("echo unread input\n", 1<<14), " exit code 3"},
				{"echo out; echo why >&2; false; echo more", "", "out why"},
				{"seq 100 >&2; false", "", " 95; 96; 97; 98; 99; 100"},
				{"exec 2>/dev/null; eval 'if ('", "", " exit code 2"},
				{"left=over; cd /tmp", "", " <nil>"},
				{`echo "$left$PWD"`, "", "/ <nil>"},
			} {
				out, err := s.Run(t.Context(), c.script, []byte(c.stdin))
				if got := fmt.Sprint(out, " ", err); got != c.want {
					t.Errorf("%s: got %q, want %q", c.script, got, c.want)
				}
			}
		})
	}
}

func TestAScriptOutlivesItsConnection(t *testing.T) {
	s := dialLocal(t, "sh")
	dir := t.TempDir()
	for _, name := range []string{"begun", "resume", "ended"} {
		if err := syscall.Mkfifo(filepath.Join(dir, name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = os.ReadFile(dir + "/begun")
		cancel()
	}()
	_, err := s.Run(ctx, "cd "+dir+"; trap 'echo $? >ended' EXIT; : >begun; cat resume; seq 9; seq 9 >&2", nil)
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the interrupted script: %v", err)
	}
	if err := os.WriteFile(dir+"/resume", nil, 0); err != nil {
		t.Fatal(err)
	}
	if code, _ := os.ReadFile(dir + "/ended"); string(code) != "0\n" {
		t.Errorf("it ended with %q", code)
	}
	if _, err := s.Run(t.Context(), "true", nil); !errors.Is(err, ErrDisconnected) {
		t.Errorf("the next script: %v", err)
	}
}

func TestDialBecomesRoot(t *testing.T) {
	const (
		run     = `while [ "$1" != /bin/sh ]; do shift; done; AS=root exec "$@"`
		refuses = `[ "$2" != -n ] || exit 1; `
		asks    = refuses + `IFS= read -r typed; [ "$typed" = "echo 'secret' >&2" ] || { echo Sorry, try again. >&2; exit 1; }; `
		secret  = "echo 'secret' >&2"
	)
	for _, c := range []struct {
		name, sudo string
		typed      []string
		want       string
	}{
		{"no password", run, nil, "root {ann true false [2001:db8::1]:22 2001:db8::9}"},
		{"a password", asks + run, []string{secret}, "root {ann true true "},
		{"a typing error", asks + run, []string{"x", secret}, "root {ann true true "},
		{"a password that sudo doesn't read", refuses + run, []string{secret}, "root {ann true true "},
		{"three wrong passwords", asks + run, []string{"x", "", "z"}, "become root: Sorry"},
		{"no terminal", asks + run, nil, "there is no terminal"},
		{"no right", "echo ann is not in the sudoers file >&2; exit 1", []string{secret}, "not in the sudoers file; log in as root"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := programs(t, map[string]string{
				"ssh": `[ "$1" != -G ] || exit; echo "$@" >>"$DIR/args"; SSH_CONNECTION="2001:db8::9 4711 2001:db8::1 22" sh`, "id": "echo ann",
				"sudo": `echo "$@" >>"$DIR/args"; ` + c.sudo,
			})
			var stderr bytes.Buffer
			d := Dialer{Stderr: &stderr}
			if c.typed != nil {
				d.Password = func(context.Context, string) ([]byte, error) {
					next := c.typed[0]
					c.typed = c.typed[1:]
					return []byte(next), nil
				}
			}
			s, err := d.Dial(t.Context(), Target{Host: "a"})
			got := fmt.Sprint(err)
			if err == nil {
				as, _ := s.Run(t.Context(), "echo $AS", nil)
				got = fmt.Sprint(as, " ", s.Login)
				s.Close()
			}
			if !strings.Contains(got, c.want) || len(c.typed) > 0 {
				t.Errorf("got %q, want %q; not asked for %q", got, c.want, c.typed)
			}
			args, _ := os.ReadFile(dir + "/args")
			if seen := string(args) + stderr.String(); strings.Contains(seen, "secret") || strings.Count(seen, "-- a") != 1 {
				t.Errorf("want one login, and no password in:\n%s", seen)
			}
		})
	}
}

func TestAFailedLoginSaysWhy(t *testing.T) {
	programs(t, map[string]string{"ssh": "echo Please login as ubuntu; echo Connection closed >&2; exit 142"})
	var stderr bytes.Buffer
	_, err := (&Dialer{Stderr: &stderr}).Dial(t.Context(), Target{"root", "a", "22"})
	const want = `no ssh connection: the machine says "Please login as ubuntu"; check that this works: ssh ssh://root@a:22`
	if fmt.Sprint(err) != want || stderr.String() != "Connection closed\n" {
		t.Errorf("got %v, after %q", err, &stderr)
	}
}

func TestALoginHasTimeouts(t *testing.T) {
	for settings, want := range map[string]string{
		`connecttimeout none\nserveraliveinterval 0`: "=yes -o ConnectTimeout=30 -o ServerAliveInterval=15 -T -- a",
		`connecttimeout 90\nserveraliveinterval 60`:  "=yes -T -- a",
	} {
		programs(t, map[string]string{"ssh": `[ "$1" != -G ] || exec printf '` + settings + `'; echo "$@"`})
		if _, err := new(Dialer).Dial(t.Context(), Target{Host: "a"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
}

// ufw is a Python program, and Python's gettext prefers LANGUAGE even to LC_ALL=C.
func TestScriptsGetUntranslatedMessages(t *testing.T) {
	for _, variable := range []string{"LANGUAGE", "LC_ALL", "LC_MESSAGES", "LANG"} {
		s := dialLocal(t, variable+"=fr_FR sh")
		language, err := s.Run(t.Context(), `sh -c 'echo "${LANGUAGE:-$LC_ALL}"'`, nil)
		if language != "C" || err != nil {
			t.Errorf("with %s set, the language is %q: %v", variable, language, err)
		}
	}
}
