package containers

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// byName prints ten lines as nginx, httpd, php-fpm, postfix, supervisord and cron
// write their logs: to files that lead to standard output and error.
const byName = `echo 1; echo 2 >/dev/stdout; echo 3 >/dev/stderr; echo 4 >>/proc/self/fd/2; echo "<3>5" >/dev/stderr; echo 6 >/dev/fd/1; ` +
	`ln -s /dev/stdout /tmp/log; echo 7 >>/tmp/log; (echo 8 >/dev/stdout); echo 9 | cat >/dev/stderr; echo 10`

const byNameSaid = "1 2 3 4 5 6 7 8 9 10"

// Whatever a unit is like, programs in its container can open their output by
// name, and all they print is filed under the unit, in order.
func TestOutput_ProgramsOpenItByName(t *testing.T) {
	c := cluster.Borrow(t)
	for _, row := range []struct{ name, flags, service string }{
		{name: "plain"},
		{name: "init", flags: "--init"},
		{name: "user", flags: "--user 1000 --tmpfs /tmp:mode=1777"},
		{name: "hostids", flags: "--userns=host"},
		{name: "simple", service: "Type=exec"},
		{name: "oneshot", service: "Type=oneshot\nRemainAfterExit=yes"},
		{name: "file", service: "StandardOutput=append:/var/log/out-file.log"},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := cluster.New(t, c.Lab)
			name := "out-" + row.name + ".service"
			last := "; sleep 1000"
			if row.name == "oneshot" {
				last = ""
			}
			file := c.File(name, fmt.Sprintf("[Service]\nSyslogIdentifier=tag-%s\nExecStart=/usr/bin/nsrun run --rm --name out-%s --network=none %s busybox sh -c '%s%s'\n%s\n",
				row.name, row.name, row.flags, byName, last, row.service))
			c.Ctl("start", file)
			where := c.Units(name)[0].States[0].Hostname
			look := "journalctl _TRANSPORT=stdout -o cat -u " + name + " -t tag-" + row.name
			if row.name == "file" {
				look = "cat /var/log/out-file.log"
			}
			c.Eventually("all lines are there", cluster.Soon, func() (string, bool) {
				seen := c.Must(where, "sh", "-c", look+" | sed -nE 's/^(<3>)?([0-9]+)$/\\2/p' | xargs") // without what the pull says
				return seen, seen == byNameSaid
			})
			if row.name != "file" {
				if errs := c.Must(where, "sh", "-c", look+" -p err"); errs != "5" {
					t.Errorf("errors: %q, want 5", errs)
				}
			}
			if row.service == "" && row.name != "hostids" {
				cluster.HandedOver(c, where, name)
			}
			c.Destroyed(name)
		})
	}
}

// Programs that end at once leave their last words in a pipe; those are filed
// under the unit, too, though none of its processes is left.
func TestOutput_LastWords(t *testing.T) {
	c := cluster.Borrow(t)
	const count = 40
	c.Must("m1", "sh", "-c", `cat >/run/systemd/system/last@.service <<'U'
[Service]
Type=notify
NotifyAccess=main
ExecStart=/usr/bin/nsrun run --rm --name last%i --network=none busybox sh -c 'for i in 1 2 3 4 5; do echo "<4>word $$i of %i"; done; echo -n end'
U
nsrun pull -q busybox >/dev/null; for i in $(seq 10 `+fmt.Sprint(9+count)+`); do systemctl start --no-block last@$i; done`)
	want := fmt.Sprintf("%d word 1 word 2 word 3 word 4 word 5 end", count)
	c.Eventually("each unit has all its lines, once", cluster.Soon, func() (string, bool) {
		seen := c.Must("m1", "sh", "-c", `for i in $(seq 10 `+fmt.Sprint(9+count)+`); do
			journalctl -o cat -u last@$i _TRANSPORT=stdout | sed "s/ of $i//" | tr '\n' ' '; echo; done | sort | uniq -c | xargs`)
		return seen, seen == want
	})
	if strange := c.Must("m1", "sh", "-c", "journalctl -o cat _SYSTEMD_UNIT=nsrun-output.service _TRANSPORT=stdout"); strings.Contains(strange, "word") {
		t.Errorf("filed under the reader: %s", strange)
	}
}

// The reader is killed, stopped, restarted and replaced while two programs print
// as fast as they can: no line is lost, doubled or torn, and neither program ends.
func TestOutput_ReaderComesAndGoes(t *testing.T) {
	c := cluster.Borrow(t)
	const lines = 40_000
	c.Must("m1", "sh", "-c", `cat >/run/systemd/system/load@.service <<'U'
[Service]
Type=notify
NotifyAccess=main
ExecStart=/usr/bin/nsrun run --rm --name load%i --network=none busybox sh -c 'i=0; while [ $$i -lt `+fmt.Sprint(lines)+` ]; do echo "line $$i of %i"; i=$$((i+1)); done; sleep 1000'
U
nsrun pull -q busybox >/dev/null; systemctl start load@11 load@22`)
	defer c.On("m1", "systemctl", "kill", "-s", "KILL", "load@11", "load@22")
	faults := []string{
		"systemctl kill -s KILL nsrun-output", "systemctl restart nsrun-output", "systemctl stop nsrun-output",
		"cp /usr/bin/nsrun-output /usr/bin/nsrun-new && mv /usr/bin/nsrun-new /usr/bin/nsrun-output && nsrun run --rm --network=none busybox true",
	}
	// File by file: a journald that falls behind puts some lines into the file of the container's
	// user, and journalctl can skip entries when it merges files.
	const journal = `for f in /var/log/journal/*/*.journal; do journalctl --file $f -o cat _SYSTEMD_UNIT=load@$i.service _TRANSPORT=stdout; done`
	all := fmt.Sprintf("%d %d", lines, lines)
	begun, done := time.Now(), 0
	progresses(c, "all lines have come", func() (string, bool) {
		if done < 40 {
			c.On("m1", "sh", "-c", faults[done%len(faults)])
			done++
		}
		if done < len(faults) {
			return fmt.Sprint(done, " faults"), false
		}
		seen := c.Must("m1", "sh", "-c", `for i in 11 22; do `+journal+` | sort -u | grep -cE "^line [0-9]+ of $i$"; done | xargs`)
		return seen, seen == all
	})
	t.Logf("%d times in %v", done, time.Since(begun))
	if total := c.Must("m1", "sh", "-c", `for i in 11 22; do `+journal+` | wc -l; done | xargs`); total != all {
		t.Errorf("%s lines, want %s: some are doubled or torn", total, all)
	}
	if seen := c.Must("m1", "systemctl", "is-active", "load@11", "load@22"); seen != "active\nactive" {
		t.Errorf("the programs are %q", seen)
	}
}

// journald keeps a file of 8 MiB for each user that isn't a system user. Containers have
// users by the thousand, so their lines are root's, however long and fast they come; and
// in one file they keep their order.
func TestOutput_FiledAsRoots(t *testing.T) {
	c := cluster.Borrow(t)
	const pairs, flood = "a1 b1 a2 b2 a3 b3", 100_000
	c.Must("m1", "sh", "-c", `cat >/run/systemd/system/roots.service <<'U'
[Service]
Type=notify
NotifyAccess=main
ExecStart=/usr/bin/nsrun run --rm --name roots --network=none --user 1000 busybox sh -c 'for i in 1 2 3; do echo a$$i; sleep 0.05; echo b$$i; sleep 1.2; done; seq `+fmt.Sprint(flood)+`; sleep 1000'
U
nsrun pull -q busybox >/dev/null; systemctl start roots`)
	defer c.On("m1", "systemctl", "kill", "-s", "KILL", "roots")
	// File by file, as journalctl can skip entries when it merges those of two users.
	const look = "for f in /var/log/journal/*/*.journal; do journalctl -q --file $f _SYSTEMD_UNIT=roots.service _TRANSPORT=stdout %s; done"
	progresses(c, "the last line has come", func() (string, bool) {
		last, _ := c.On("m1", "sh", "-c", fmt.Sprintf(look, "-o cat -n 1")) // the flood rotates files, so one may be gone
		return last, slices.Contains(strings.Fields(last), fmt.Sprint(flood))
	})
	ended := float64(time.Now().UnixMicro()) / 1e6
	written := strings.Fields(pairs)
	for i := range flood {
		written = append(written, fmt.Sprint(i+1))
	}
	c.Must("m1", "journalctl", "--sync") // no file is rotated while it is read
	filed, entries := map[string]float64{}, 0
	for line := range strings.Lines(c.Must("m1", "sh", "-c", fmt.Sprintf(look, "-o short-unix"))) {
		words := strings.Fields(line)
		seconds, err := strconv.ParseFloat(words[0], 64)
		c.Check(err)
		filed[words[len(words)-1]] = seconds
		entries++
	}
	if entries != len(written) || len(filed) != len(written) {
		t.Fatalf("there are %d lines, %d different ones; want %d", entries, len(filed), len(written))
	}
	roots := strings.Fields(c.Must("m1", "journalctl", "-o", "cat", "_SYSTEMD_UNIT=roots.service", "_TRANSPORT=stdout", "_UID=0"))
	for i, line := range written {
		if len(roots) > 0 && roots[0] == line {
			roots = roots[1:]
		} else if !journaldStalled(written, i, filed, ended) {
			t.Fatalf("line %s is not root's, or has changed places", line)
		}
	}
	if len(roots) > 0 {
		t.Errorf("line %s has changed places", roots[0])
	}
}

// journaldStalled says whether journald, by its own timestamps, took a second for the batch with
// line i of TestOutput_FiledAsRoots. It then forgets the sender that it was told. At the time ended, it
// had filed all lines.
func journaldStalled(written []string, i int, filed map[string]float64, ended float64) bool {
	const paired, batchBytes = 6, 16 << 10
	first, last := i-i%2, i
	if i >= paired {
		batch := batchBytes / len(written[i]) // at most so many lines
		first, last = max(i-batch, paired), i+batch
	}
	if last < len(written) {
		ended = filed[written[last]] // a batch has one timestamp, so only the next one shows how long it took
	}
	return ended-filed[written[first]] >= 1
}

// progresses waits until look succeeds, for as long as what it sees keeps changing.
func progresses(c *cluster.Cluster, what string, look func() (seen string, ok bool)) {
	c.Helper()
	for seen, ok := look(); !ok; {
		before := seen
		cluster.Pause(c, 250*time.Millisecond)
		c.Eventually(what+", or there is progress", 2*cluster.Soon, func() (string, bool) {
			seen, ok = look()
			return seen, ok || seen != before
		})
	}
}
