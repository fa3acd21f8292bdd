package census

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/functional/lab"
)

// listings are scripts that print a line for each thing of a class. The content of an image or a
// volume is the user's, so a layer, a volume and a snapshot count as one file each.
var listings = map[string]string{
	"file": `find /var /run /tmp /etc/systemd /etc/clusterd /etc/nsrun -ignore_readdir_race -regextype egrep \
		-regex '/var/lib/nsrun/(images/layers|volumes|containers|pool/[^/]+/(history|snapshots))/[^/]+' -prune -print -o \
		-regex '/var/lib/nsrun/pool/[^/]+/live' -prune -print -o -print |
		sed -E 's/(systemd-private-.*[.]service)-[[:alnum:]]{6}/\1/'`,
	"rule": `nft list ruleset | awk '$1 == "table" {table = $3; block = ""}
		/^\t[a-z].* [{]$/ {block = $(NF-1)} NF && $1 != "}" {print table, block}'`,
	"mount": `findmnt --list --noheadings --output TARGET`,
	"link":  `ls /sys/class/net`,
	"unit":  `systemctl list-units --all --plain --no-legend --type service,timer,socket | cut -d' ' -f1`,
}

// Take counts over all machines together, since units move. All must run. member names a machine
// with an etcd member.
func Take(ctx context.Context, l *lab.Lab, member string) (Census, error) {
	c := Census{}
	keys, err := liveKeys(filepath.Join(l.Dir(member), "lib/clusterd/etcd/member/snap/db"))
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		c.add("key", strings.TrimPrefix(key, "/clusterd/"), 1)
	}
	machines, err := l.Status()
	if err != nil {
		return nil, err
	}
	for _, m := range machines {
		if err := c.addMachine(ctx, l, m.Name); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c Census) addMachine(ctx context.Context, l *lab.Lab, machine string) error {
	for class, script := range listings {
		listed, err := run(ctx, l, machine, script)
		if err != nil {
			return err
		}
		for line := range strings.Lines(listed) {
			c.add(class, strings.TrimSpace(line), 1)
		}
	}
	usage, err := Measure(ctx, l, machine)
	if err != nil {
		return err
	}
	c.add("goroutine", "clusterd", usage.Goroutines)
	for name, daemon := range usage.Daemons {
		c.add("descriptor", name, daemon.Descriptors)
	}
	return nil
}

// run fails if a script prints nothing: a broken listing must not look like an empty one.
func run(ctx context.Context, l *lab.Lab, machine, script string) (string, error) {
	var out, errs bytes.Buffer
	code, err := l.Shell(ctx, machine, []string{"sh", "-ec", script}, nil, &out, &errs)
	if err != nil {
		return "", err
	}
	if code != 0 || out.Len() == 0 {
		return "", fmt.Errorf("on %s: %s: exit code %d and %d bytes of output: %s", machine, script, code, out.Len(), &errs)
	}
	return out.String(), nil
}
