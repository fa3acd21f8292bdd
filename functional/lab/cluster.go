package lab

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/cmd/package/needrestart"
)

// clusterUnit is clusterd's own unit, as the machines have it.
const clusterUnit = "clusterd.service"

// formLimit bounds how long a cluster may take to form or a machine to join.
const formLimit = 2 * time.Minute

// findUnits returns the directory where an installation below any prefix, an unpacked package, or
// a source tree with its bin directory, has clusterd's units.
func findUnits(bin string) (string, error) {
	places := []string{
		bin, filepath.Join(bin, "../cmd/clusterd"), filepath.Join(bin, "../lib/systemd/system"),
		"/usr/lib/systemd/system",
	}
	for _, dir := range places {
		if _, err := os.Stat(filepath.Join(dir, clusterUnit)); !errors.Is(err, fs.ErrNotExist) {
			return dir, err
		}
	}
	return "", fmt.Errorf("find %s: it is in none of %s; install the package clusterd, or unpack it and name its usr/bin with --bin", clusterUnit, strings.Join(places, ", "))
}

// installClusterd puts clusterd's units and configuration into the layer. The
// unit is enabled; until the machine belongs to a cluster its condition keeps it
// off.
func (p places) installClusterd(bin, config string) error {
	dir, err := findUnits(bin)
	if err != nil {
		return err
	}
	var shipped []string // clusterd and nsrun write the units of all other services
	for _, s := range service.Builtin() {
		if s.Shipped() {
			shipped = append(shipped, s.TriggerName(), s.ServiceName())
		}
	}
	for _, name := range slices.Compact(shipped) {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		// Machines have the programs in /usr/bin, whatever their prefix is here.
		text = regexp.MustCompile(`=/\S*/bin/clusterd\b`).ReplaceAll(text, []byte("=/usr/bin/clusterd"))
		if err := putFile(filepath.Join(p.layer(), "etc/systemd/system", name), string(text), 0o644); err != nil {
			return err
		}
	}
	wants := filepath.Join(p.layer(), "etc/systemd/system/multi-user.target.wants")
	if err := os.MkdirAll(wants, 0o755); err != nil {
		return err
	}
	if err := os.Symlink("../"+clusterUnit, filepath.Join(wants, clusterUnit)); err != nil {
		return err
	}
	if err := putFile(filepath.Join(p.layer(), needrestart.Path), needrestart.Config, 0o644); err != nil {
		return err
	}
	if config == "" {
		return nil
	}
	return putFile(filepath.Join(p.layer(), "etc/clusterd/clusterd.conf"), config, 0o644)
}

// form makes a cluster of machines that are up and in no cluster yet: the first
// begins it, the others join.
func (l *Lab) form(ctx context.Context, records []record) error {
	ctx, cancel := context.WithTimeout(ctx, formLimit)
	defer cancel()
	first := records[0]
	l.report("making a cluster, %s first", first.Name)
	if _, err := l.do(ctx, first, "clusterd", "init", first.addressFlag(), first.Address); err != nil {
		return err
	}
	if err := l.startClusterd(ctx, &first); err != nil {
		return err
	}
	return l.join(ctx, records[1:])
}

// join brings machines into the cluster, and waits until the cluster shows them.
func (l *Lab) join(ctx context.Context, records []record) error {
	ctx, cancel := context.WithTimeout(ctx, formLimit)
	defer cancel()
	err := each(records, func(i int) error {
		r := records[i]
		token, err := l.askControl(ctx, "token", "create")
		if err != nil {
			return err
		}
		if _, err := l.do(ctx, r, "clusterd", "join", r.addressFlag(), r.Address, token); err != nil {
			return err
		}
		return l.startClusterd(ctx, &records[i])
	})
	if err != nil {
		return err
	}
	return l.awaitCluster(ctx)
}

// askControl runs clusterctl on the machines of the cluster, until there is an answer: only
// control machines give one, and a cluster that has just begun elects first.
func (l *Lab) askControl(ctx context.Context, args ...string) (string, error) {
	for {
		records, err := l.readRecords()
		for _, r := range records {
			if !r.Joined || !r.running() || r.Paused {
				continue
			}
			var answer string
			if answer, err = l.do(ctx, r, append([]string{"clusterctl"}, args...)...); err == nil {
				return strings.TrimSpace(answer), nil
			}
		}
		select {
		case <-ctx.Done():
			return "", errors.Join(err, ctx.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (l *Lab) startClusterd(ctx context.Context, r *record) error {
	if _, err := l.do(ctx, *r, "systemctl", "start", clusterUnit); err != nil {
		log, _ := l.do(ctx, *r, "journalctl", "--no-pager", "-n", "20", "-u", clusterUnit)
		return fmt.Errorf("%w\n%s", err, log)
	}
	r.Joined = true
	return l.writeRecord(*r)
}

// do runs a command on a machine that must succeed, and returns what it prints.
func (l *Lab) do(ctx context.Context, r record, argv ...string) (string, error) {
	var out, errs bytes.Buffer
	code, err := l.shell(ctx, r, argv, nil, &out, &errs)
	if err != nil {
		return "", err
	}
	if code != 0 {
		return "", fmt.Errorf("machine %s: %s: exit code %d: %s", r.Name, strings.Join(argv[:min(2, len(argv))], " "), code,
			strings.TrimSpace(errs.String()))
	}
	return out.String(), nil
}

// listedMachine is what the lab reads of list-machines' JSON.
type listedMachine struct {
	Hostname string `json:"hostname"`
	State    string `json:"state"`
	Member   bool   `json:"member"`
}

// awaitCluster waits until every machine that runs and has joined is alive in
// the cluster's eyes, and the right number are etcd members.
func (l *Lab) awaitCluster(ctx context.Context) error {
	l.report("waiting for the machines to find each other")
	var last string
	for {
		text, err := l.askControl(ctx, "list-machines", "--output=json")
		if err == nil {
			done, missing, jsonErr := l.complete(text)
			if done || jsonErr != nil {
				return jsonErr
			}
			last = missing
		} else if last == "" {
			last = err.Error()
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("form the cluster: %w; last seen: %s", ctx.Err(), last)
		case <-time.After(250 * time.Millisecond): // etcd takes a third member only after five seconds
		}
	}
}

// complete says whether list-machines shows the whole cluster, and if not
// what is missing.
func (l *Lab) complete(text string) (bool, string, error) {
	var machines []listedMachine
	if err := json.Unmarshal([]byte(text), &machines); err != nil {
		return false, "", fmt.Errorf("read list-machines: %w", err)
	}
	records, err := l.readRecords()
	if err != nil {
		return false, "", err
	}
	byName := map[string]listedMachine{}
	members := 0
	for _, m := range machines {
		byName[m.Hostname] = m
		if m.Member {
			members++
		}
	}
	joined := 0
	for _, r := range records {
		if !r.Joined || !r.running() {
			continue
		}
		joined++
		if state := byName[r.Name].State; state != "alive" {
			return false, fmt.Sprintf("machine %s is %q", r.Name, state), nil
		}
	}
	if want := membersOf(joined); members < want {
		return false, fmt.Sprintf("%d of %d etcd members", members, want), nil
	}
	return true, "", nil
}

// membersOf is how many etcd members a cluster of that many machines has,
// where three are asked for: never an even number.
func membersOf(machines int) int {
	if machines >= 3 {
		return 3
	}
	return 1
}
