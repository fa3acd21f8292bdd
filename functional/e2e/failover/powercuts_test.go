package failover

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

var cuts = flag.Int("cuts", 4, "how many power cuts TestRandomPowerCuts makes")

// operation is a command during which the power is cut.
type operation struct {
	args     []string
	machines []string // that do its work
	// alreadyDone is in the refusal of a repeated command whose first run was carried out.
	alreadyDone string
	// check fails unless the result is there. It gets the output of the run that succeeded.
	check func(stdout string)
}

type powerCuts struct {
	*cluster.Cluster
	random   *rand.Rand
	machines []string
	round    int
	// expected has, by unit, a script that must succeed in it: all that was reported as done.
	expected map[string]string
}

// TestRandomPowerCuts cuts the power of one machine or of all, during a command or at its end. If
// the command fails, it is repeated unchanged, as a script would. Nothing else may be needed.
//
// The cuts lose cached writes, and fall into deployments, releases, moves and backups. All that was
// reported as done must survive. The manual's result is from the seeds 4 to 9:
//
//	make test-all TESTS=TestRandomPowerCuts ARGS='-cuts 20 -seed 4'
//
//test:campaign power cuts
//test:data what was reported as done
func TestRandomPowerCuts(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: cluster.CampaignLab("cuts"), Machine: lab.Kind{DiskBytes: 6 << 30}})
	p := &powerCuts{Cluster: c, random: rand.New(rand.NewPCG(*cluster.Seed, 0)), machines: c.Running(), expected: map[string]string{}}
	kinds := []struct {
		prepare func() operation
		span    time.Duration // in which the cut falls; it follows the command's duration on this host
	}{{p.deployment, 3 * time.Second}, {p.release, 4 * time.Second}, {p.move, 2 * time.Second}, {p.backup, 6 * time.Second}}
	defer func() {
		if t.Failed() {
			t.Logf("the same choices again: make test-all TESTS=%s ARGS='-seed %d -cuts %d'", t.Name(), *cluster.Seed, p.round)
		}
	}()
	goesOn := cluster.BeginCampaign(*cuts)
	for p.round = 1; goesOn(p.round - 1); p.round++ {
		kind := &kinds[(p.round-1)%len(kinds)]
		op := kind.prepare()
		stdout := p.complete(op, p.interrupt(op, &kind.span))
		p.awaitWell()
		op.check(stdout)
		for name, script := range p.expected {
			p.holds(name, script)
		}
	}
}

func (p *powerCuts) oneIn(n int) bool           { return p.random.IntN(n) == 0 }
func (p *powerCuts) pick(from ...string) string { return from[p.random.IntN(len(from))] }

// interrupt runs an operation, cuts the power, boots again, and returns how the command ended.
func (p *powerCuts) interrupt(op operation, span *time.Duration) cluster.Result {
	victims := []string{p.pick(op.machines...)}
	switch p.random.IntN(6) {
	case 0:
		victims = p.machines
	case 1:
		victims = []string{controlplane.EngineLeader(p.Cluster)}
	}
	committed, staysOff := p.oneIn(2), p.oneIn(6) && len(victims) == 1
	var r cluster.Result
	began, ended, when := time.Now(), make(chan struct{}), "during"
	go func() {
		defer close(ended)
		r = p.Try(op.args...)
	}()
	select {
	case <-ended:
		*span, when = time.Since(began), "after"
	case <-time.After(time.Duration(p.random.Float64() * float64(*span))):
		*span += *span / 8
	}
	p.Logf("cut %d: %v at %v, %s %v; journal committed: %t, off until dead: %t", p.round, victims, time.Since(began).Round(time.Millisecond), when, op.args, committed, staysOff)
	for _, m := range victims { // all at the same moment
		if err := p.Lab.Pause(m); err != nil {
			p.Fatal(err)
		}
	}
	for _, m := range victims {
		p.CutPowerAfter(m, committed)
	}
	if staysOff {
		p.awaitFailover(victims[0])
	}
	for _, m := range victims {
		p.PowerOn(m)
	}
	p.AwaitRejoined()
	select {
	case <-ended:
	case <-time.After(cluster.RecoveryLimit):
		p.Fatalf("the command hangs; status: %v", p.Try("status"))
	}
	return r
}

func (p *powerCuts) awaitFailover(machine string) {
	p.Eventually(machine+" is dead, and its standby has taken over", cluster.RecoveryLimit, func() (string, bool) {
		seen := p.Try("list-machines", "--no-legend", "--fields", "hostname,state").Stdout
		dead := strings.Contains(strings.Join(strings.Fields(seen), " "), machine+" dead")
		return seen + p.Try("volume", "problems").Stdout, dead && storage.PrimaryOf(p.Cluster, "mirrored") != machine
	})
}

// complete repeats a command until it has succeeded, and returns its output.
func (p *powerCuts) complete(op operation, r cluster.Result) string {
	p.Eventually("the repeated command succeeds", cluster.RecoveryLimit, func() (string, bool) {
		if r.Code != 0 {
			p.Logf("repeated after exit code %d: %s", r.Code, strings.TrimSpace(r.Stderr))
			r = p.Try(op.args...)
		}
		return r.String(), r.Code == 0 || op.alreadyDone != "" && strings.Contains(r.Stderr, op.alreadyDone)
	})
	return r.Stdout
}

// acknowledgeHalfBackups accepts what [powerCuts.backup] sets up on purpose.
func (p *powerCuts) acknowledgeHalfBackups(status string) {
	for name, words := range map[string]string{"store": "although volumes have", "backup": "on the same machine"} {
		if strings.Contains(status, words) && !strings.Contains(status, "all is well") {
			p.Try("status", "--acknowledge", name) // after a failure, the problem stays
		}
	}
}

// awaitWell waits until nothing needs attention, and no half-made copy takes up space.
func (p *powerCuts) awaitWell() {
	const leftovers = `cd /var/lib/nsrun && ls -d pool.img.new volumes/.[cfi]* volumes/.adopted.* pool/*/live/.[afir]* pool/*/backup/snapshot`
	for _, m := range p.machines {
		p.Eventually(m+" finds all well, and has no leftovers", cluster.RecoveryLimit, func() (string, bool) {
			status := p.With("", m).Try("status")
			p.acknowledgeHalfBackups(status.Stdout)
			left, _ := p.On(m, "sh", "-c", "exec 2>/dev/null; "+leftovers)
			return status.String() + left, status.Code == 0 && strings.Contains(status.Stdout, "all is well") && left == ""
		})
	}
}

func (p *powerCuts) holds(name, script string) {
	p.Helper()
	p.Eventually("in "+name+": "+script, cluster.RecoveryLimit, func() (string, bool) {
		r := p.Try("exec", name, "sh", "-exc", script)
		return r.String(), r.Code == 0
	})
}

func jobBox(script string) string {
	return "[Service]\nType=oneshot\n[Container]\nImage=busybox\nExec=sh -c '" + script + "'\n"
}

// apply returns the arguments that apply files as a set.
func (p *powerCuts) apply(set string, files map[string]string) []string {
	dir := p.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			p.Fatal(err)
		}
	}
	return []string{"apply", "--yes", "--set", set, dir}
}

// deployment makes a new set, whose volume is filled from the image and by a job.
func (p *powerCuts) deployment() operation {
	name, machine := fmt.Sprintf("app%d", p.round), p.pick(p.machines...)
	prefer := "[X-Cluster]\nPrefer=hostname=" + machine + "\n"
	mount := "Volume=" + name + ".volume:/etc\n" + prefer
	return operation{
		machines: []string{machine},
		args: p.apply(name, map[string]string{
			name + ".volume":         "[Volume]\nVolumeName=" + name + "\n" + prefer + p.pick("", "Copies=1\n"),
			name + "-init.container": jobBox("echo 42 >/etc/key") + mount,
			name + ".container":      storage.IdleBox + mount + "[Unit]\nAfter=" + name + "-init.service\n",
		}),
		check: func(string) {
			p.holds(name, "grep 42 /etc/key; grep root /etc/passwd")
			p.Agreeing("destroy", name, name+"-init", name+"-volume")
			p.Agreeing("volume", "rm", name, "--yes")
		},
	}
}

// release updates a set with a migration, a database, and a unit without data.
func (p *powerCuts) release() operation {
	version := func(n int) []string {
		const mount = "Volume=schema:/data\n[X-Cluster]\nCopies=1\n"
		box := fmt.Sprintf("%sEnvironment=VERSION=%d\n", storage.IdleBox, n)
		p.expected["web"] = fmt.Sprintf("test $VERSION = %d", n)
		p.expected["db"] += fmt.Sprintf("test -s /data/%d; test $VERSION -ge %[1]d; ", n)
		return p.apply("shop", map[string]string{
			"migrate.container": jobBox(fmt.Sprintf("echo done >/data/%d", n)) + mount,
			"db.container":      box + mount + "[Unit]\nAfter=migrate.service\n",
			"web.container":     box + "[Unit]\nAfter=db.service\n",
		})
	}
	if p.expected["db"] == "" {
		p.Ctl(version(0)...)
	}
	where := p.BecomeActive("db", "web")
	return operation{args: version(p.round), machines: []string{where["db.service"].Hostname, where["web.service"].Hostname}, check: func(string) {}}
}

// addData starts a unit with a volume of its name, unless it runs, and writes this round's files.
func (p *powerCuts) addData(name, options string) {
	if p.expected[name] == "" {
		p.Ctl("start", p.File(name+".container", storage.IdleBox+"Volume="+name+":/data\n[X-Cluster]\n"+options))
	}
	p.holds(name, fmt.Sprintf("cd /data; head -c 8000000 /dev/urandom >blob; md5sum blob >%d; sync -f .", p.round))
	p.expected[name] = fmt.Sprintf("cd /data; md5sum -c %d", p.round)
}

// move moves a plain or a replicated volume.
func (p *powerCuts) move() operation {
	name := p.pick("plain", "mirrored")
	if name == "plain" {
		p.addData(name, "")
	} else {
		p.addData(name, "Copies=2\nMaxLoss=1min\n")
		p.awaitReplicated(name)
	}
	from := storage.PrimaryOf(p.Cluster, name)
	to := p.pick(slices.DeleteFunc(slices.Clone(p.machines), func(m string) bool { return m == from })...)
	return operation{
		args: []string{"volume", "move", name, to, "--stop"}, machines: []string{from, to}, alreadyDone: " already\n",
		check: func(string) {
			if name == "mirrored" { // a failover may have moved it on
				storage.InSync(p.Cluster, name)
			} else if at := storage.PrimaryOf(p.Cluster, name); at != to {
				p.Fatalf("the volume is on %s, want %s", at, to)
			}
		},
	}
}

// awaitReplicated waits until the standby has this round's files, so that no loss is allowed.
func (p *powerCuts) awaitReplicated(volume string) {
	_, standby := storage.InSync(p.Cluster, volume)
	script := fmt.Sprintf(`for s in /var/lib/nsrun/pool/%s/snapshots/*; do
		test -s $s/%[1]s/%d && ! grep -qF ${s##*/} $s/../../state && exit; done`, volume, p.round) // the state names an incomplete one
	p.Eventually("the files arrive on "+standby, cluster.RecoveryLimit, func() (string, bool) {
		out, code := p.On(standby, "sh", "-c", script)
		return out, code == 0
	})
}

// backup sends a volume to a repository on its own machine's disk, which is sometimes new.
func (p *powerCuts) backup() operation {
	args := []string{"volume", "backup", "archive"}
	if p.expected["archive"] == "" {
		p.Ctl("secret", "set", "backup", p.File("backup.env", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n"))
	} else if p.oneIn(4) {
		p.Must(storage.PrimaryOf(p.Cluster, "archive"), "sh", "-ec", "rm -r /var/backups/repo; sync -f /var")
		args = append(args, "--new-repository")
	}
	p.addData("archive", "Backup=yearly\n")
	primary := storage.PrimaryOf(p.Cluster, "archive")
	return operation{
		args: args, machines: []string{primary},
		check: func(stdout string) {
			_, id, _ := strings.Cut(stdout, "backed up as ")
			p.Must(primary, "sh", "-ec", fmt.Sprintf(`cd $(mktemp -d)
				RESTIC_PASSWORD=horse restic --no-cache --no-lock -r /var/backups/repo restore --target . %.8s
				(cd archive; md5sum -c %d); rm -r archive`, id, p.round))
		},
	}
}
