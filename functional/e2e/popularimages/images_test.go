//test:lab its tests boot machines
package popularimages

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/failurelogs"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var keep = flag.Bool("keep", false, "leave the machine up when a test fails")

const (
	labName = "f-images"
	// soon is how long a program may take to answer. RabbitMQ takes 20 seconds where it has
	// two processors for itself.
	soon = 2 * time.Minute
	// lag is how long what an ended program has said may take to be in the log.
	lag = 15 * time.Second
	// scriptLimit bounds each command on the machine.
	scriptLimit = time.Minute
	// stopLimit is how long it may take to stop; docker kills after ten seconds.
	stopLimit = 9 * time.Second
)

var bin = cmp.Or(os.Getenv("CLUSTERD_BIN"), "../../../bin")

// Each test takes a third of the images, so that a shard has the time to build them.
func TestImages1(t *testing.T) { runImages(t, 0) }
func TestImages2(t *testing.T) { runImages(t, 1) }
func TestImages3(t *testing.T) { runImages(t, 2) }

// runImages runs each image in three ways. It must answer, log, keep its data
// over a restart, and stop by its own signal in time and in good order.
func runImages(t *testing.T, third int) {
	needs.Lab(t, bin)
	needs.Program(t, "debootstrap", "debootstrap")
	needs.Program(t, "musl-gcc", "musl-tools")
	l := boot(t)
	cache := DefaultCache()
	turns := make(chan struct{}, 2) // they share one machine, and have to stop in time
	for i, s := range standIns {
		if i%3 != third {
			continue
		}
		t.Run(s.Name+s.variant, func(t *testing.T) {
			t.Parallel()
			turns <- struct{}{}
			defer func() { <-turns }()
			m := machine{t, l}
			begun := time.Now()
			m.load(cache, s.Recipe)
			t.Logf("made and loaded in %v", time.Since(begun).Round(time.Second/10))
			for k, f := range []form{&byHand{}, &inUnit{how: "unit"}, &inUnit{how: "section"}} {
				t.Run(f.String(), func(t *testing.T) {
					v := visit{machine{t, l}, s, f, s.Name + s.variant + "-" + f.String(), fmt.Sprint(8100 + 10*i + k)}
					v.run()
				})
			}
		})
	}
}

// boot boots a machine that is a cluster of its own.
func boot(t *testing.T) *lab.Lab {
	t.Helper()
	release, err := lab.Hold(t.Context(), labName)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	t.Cleanup(func() {
		if *keep && t.Failed() {
			return
		}
		if _, err := lab.Down(labName); err != nil {
			t.Errorf("take the lab down: %v", err)
		}
	})
	failurelogs.Keep(t, labName, bin)
	if _, err := lab.Down(labName); err != nil { // an earlier run may have left one
		t.Fatal(err)
	}
	l, err := lab.Up(t.Context(), lab.Options{Name: labName, Machines: 1, Bin: bin})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

type machine struct {
	testing.TB
	lab *lab.Lab
}

// try runs a script on the machine and returns what it printed and its exit code.
func (m machine) try(script string) (string, int) {
	m.Helper()
	ctx, cancel := context.WithTimeout(m.Context(), scriptLimit)
	defer cancel()
	var out bytes.Buffer
	code, err := m.lab.Shell(ctx, "m1", []string{"sh", "-c", script}, nil, &out, &out)
	if err != nil {
		m.Fatalf("%s: %v: %s", script, err, out.String())
	}
	return strings.TrimSpace(out.String()), code
}

// must runs a script that must succeed.
func (m machine) must(script string) string {
	m.Helper()
	out, code := m.try(script)
	if code != 0 {
		m.Fatalf("%s: exit code %d: %s", script, code, out)
	}
	return out
}

// load makes an image and brings it to the machine.
func (m machine) load(c Cache, r Recipe) {
	m.Helper()
	f, err := os.CreateTemp(m.lab.Dir("m1"), r.Name+"-*.tar") // variants of an image load at the same time
	if err != nil {
		m.Fatal(err)
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err := c.Write(m.Context(), r, f); err != nil {
		m.Fatal(err)
	}
	m.must("nsrun load -q -i /var/" + filepath.Base(f.Name()))
}

// form is a way to run a container.
type form interface {
	String() string
	start(v visit)
	// running says no when it has ended by itself.
	running(v visit) bool
	log(v visit) string
	// stop stops it and returns how it ended; wanted is how it should.
	stop(v visit) (seen, wanted string)
}

// visit is one image run in one way.
type visit struct {
	machine
	standIn
	form
	name, port string
}

func (v visit) fill(text string) string {
	return strings.NewReplacer("$name", v.name, "$port", v.port).Replace(text)
}

// commandLine is what follows docker or nsrun.
func (v visit) commandLine() string {
	return v.fill(strings.Join(strings.Fields("run --rm --name $name "+v.flags+" "+v.Recipe.Name+" "+v.command), " "))
}

func (v visit) run() {
	v.must(v.fill("mkdir -p /srv/$name; cd /srv/$name; " + cmp.Or(v.files, "true")))
	v.start(v)
	v.answers("it answers", v.ask, v.answer)
	v.logs("its log has what it said", v.says)
	if v.keep != "" {
		v.must(v.fill(v.keep))
	}
	v.ends()
	if v.keep == "" {
		return
	}
	v.start(v)
	v.answers("it answers after a restart", v.ask, v.answer)
	v.answers("it has kept its data", v.kept, "kept")
	v.ends()
}

func (v visit) answers(what, script, want string) {
	v.Helper()
	v.eventually(what, func() (string, bool) {
		seen, code := v.try(v.fill(script))
		return fmt.Sprintf("%s (exit code %d)", seen, code), strings.Contains(seen, want)
	})
}

func (v visit) logs(what, want string) {
	v.Helper()
	v.eventually(what+": "+want, func() (string, bool) { return "", strings.Contains(v.log(v), want) })
}

// ends stops it: at its own signal, in time, and in good order.
func (v visit) ends() {
	v.Helper()
	begun := time.Now()
	seen, wanted := v.stop(v)
	if d := time.Since(begun); d > stopLimit {
		v.Errorf("stopping took %v", d)
	}
	if seen != wanted {
		v.Errorf("after stop: %s; want %s\n%s", seen, wanted, tail(v.log(v)))
	}
	v.logs("it ends by its own signal", v.bye)
}

// eventually waits until look succeeds.
func (v visit) eventually(what string, look func() (seen string, ok bool)) {
	v.Helper()
	for begun := time.Now(); ; {
		seen, ok := look()
		if ok {
			return
		}
		if waited := time.Since(begun); waited > soon || waited > lag && !v.running(v) {
			v.Fatalf("not within %v: %s; running: %v; last seen: %s\nlog:\n%s", waited.Round(time.Second), what, v.running(v), seen, tail(v.log(v)))
		}
		select {
		case <-v.Context().Done():
			v.Fatal("interrupted")
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func tail(text string) string { return text[max(0, len(text)-2000):] }

// byHand is nsrun run in a shell, whose output goes into a pipe.
type byHand struct {
	out   transcript
	code  int
	ended chan struct{} // closed when code is there
}

func (b *byHand) String() string { return "hand" }

func (b *byHand) start(v visit) {
	b.ended = make(chan struct{})
	go func() {
		defer close(b.ended)
		var err error
		if b.code, err = v.lab.Shell(v.Context(), "m1", []string{"sh", "-c", "exec nsrun " + v.commandLine()}, nil, &b.out, &b.out); err != nil {
			fmt.Fprintln(&b.out, err)
		}
	}()
}

func (b *byHand) running(visit) bool {
	select {
	case <-b.ended:
		return false
	default:
		return true
	}
}

func (b *byHand) log(visit) string { return b.out.String() }

func (b *byHand) stop(v visit) (seen, wanted string) {
	v.must("nsrun stop " + v.name)
	<-b.ended
	return fmt.Sprintf("exit code %d", b.code), fmt.Sprintf("exit code %d", v.exit)
}

// inUnit is a unit of the cluster's: one with docker run, or the section
// [Container] that convert makes of it.
type inUnit struct{ how string }

func (u *inUnit) String() string { return u.how }

func (u *inUnit) start(v visit) {
	text := "printf '[Service]\\nExecStart=/usr/bin/docker %s\\n' " + quote(v.commandLine())
	if u.how == "section" {
		text = "clusterctl convert " + quote("docker "+v.commandLine())
	}
	v.must(v.fill(text + " >/srv/$name.service && clusterctl start /srv/$name.service"))
}

func (u *inUnit) running(v visit) bool {
	return u.state(v) == "ActiveState=active NRestarts=0 Result=success"
}

func (u *inUnit) state(v visit) string {
	return strings.Join(strings.Fields(v.must("systemctl show -p ActiveState -p Result -p NRestarts "+v.name+" | sort")), " ")
}

func (u *inUnit) log(v visit) string { return v.must("journalctl -o cat -u " + v.name) }

func (u *inUnit) stop(v visit) (seen, wanted string) {
	v.must("clusterctl stop " + v.name)
	return u.state(v), "ActiveState=inactive NRestarts=0 Result=success"
}

func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// transcript is what a program has printed so far.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (t *transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(p)
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
