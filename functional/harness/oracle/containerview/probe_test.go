package containerview

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// seen returns the facts of some kinds as "kind subject peer value; ", without a directory's name.
func seen(q Question, dir, kinds string) (text string) {
	for _, f := range q.Answer().Facts {
		if strings.Contains(kinds, f.Kind) {
			text += strings.Join(strings.Fields(f.Kind+" "+strings.TrimPrefix(f.Subject, dir)+" "+f.Peer), " ")
			if f.Kind != "written" { // its value is the user of this test
				text += " " + f.Value
			}
			text += "; "
		}
	}
	return text
}

func TestMounts(t *testing.T) {
	t.Setenv(Identity, "shop/web")
	for _, c := range []struct {
		name  string
		mount Mount
		want  string
	}{
		{"a directory", Mount{Target: "."}, `content /file "text"; written web; `},
		{"a file keeps its content", Mount{Target: "file"}, `content /file "text"; written /file web; `},
		{"a machine's directory shows only our writes", Mount{Target: ".", OfMachine: true}, "written web; "},
		{"a machine's file is not written", Mount{Target: "file", OfMachine: true}, "content /file readable; "},
		{"nothing is mounted", Mount{Target: "other"}, "content /other missing; "},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "file"), []byte("text"), 0o644); err != nil {
			t.Fatal(err)
		}
		c.mount.Target = filepath.Join(dir, c.mount.Target)
		c.mount.write()
		if got := seen(Question{Mounts: []Mount{c.mount}}, dir, "content written"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestOnlyTheRightServiceCountsAsReached(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go greetCallers(listener, []byte("shop/db"))
	var q Question
	for _, service := range []string{"db", "web"} {
		q.Calls = append(q.Calls, Call{Topic{Kind: "port", Peer: service}, "tcp", listener.Addr().String(), "shop/" + service})
	}
	if got := seen(q, "", "port"); got != "port db yes; port web no; " {
		t.Errorf("got %q", got)
	}
}
