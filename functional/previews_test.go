package functional

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/registry"
)

const previewCompose = `services:
  web:
    image: preview:1
    command: httpd -f -p 8080 -h /data
    stop_signal: SIGKILL
    env_file: .env
    volumes: ["data:/data"]
    x-cluster: {Route: pr-a.example.test, RoutePort: 8080, UpdateSettle: 0, Copies: 2}
volumes:
  data:
`

const previewOnM2 = "[X-Cluster]\nMachineID=m2\nUpdateSettle=0\n"

var previewUnits = map[string]string{
	"db.container": "[Container]\nImage=busybox\nVolume=rows:/data\nSecret=key\nStopSignal=KILL\n" +
		"Exec=sh -c 'echo row >>/data/rows; sleep infinity'\n" + previewOnM2,
	"notes.service": "[Service]\nStateDirectory=notes\nExecStart=sh -c 'echo note >/var/lib/notes/note; exec sleep infinity'\n" +
		previewOnM2,
	"tidy.timer":   "[Timer]\nOnCalendar=yearly\nPersistent=yes\n",
	"tidy.service": "[Service]\nType=oneshot\nExecStart=true\n",
}

// tracesOfPreviews lists the files on the machines that have a preview's name, or the content of its image.
// Journals have a retention of their own.
func (c *cluster) tracesOfPreviews() string {
	const find = `{ find /var /run /etc /sys/fs/cgroup \( -path '*pr-[abc][-_.]*' -o -regex '.*/layers/[0-9a-f]*/which' \) -print -prune;
		grep -ho 'pr-[abc][-_.][a-z]*' /proc/self/mountinfo; } 2>/dev/null | grep -v '/journal' | sed "s/^/$(hostname): /"; true`
	return c.must("m1", "sh", "-c", find) + c.must("m2", "sh", "-c", find)
}

// TestPreviews ends three previews beside production: by a purge, by a lifetime, and by a purge while a
// machine is off. Afterwards no key and no file has their names.
//
//test:heavy it may wait ten minutes for a sweep
func TestPreviews(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "previews", Machines: 2, Config: "[Clusterd]\nMachineLease=8s\n"}))
	units := c.dir(previewUnits)
	for _, name := range []string{"key", "pr-b-key", "pr-c-key"} {
		c.ctl("secret", "set", name, c.file("value", "value"))
	}
	c.ctl("ingress", "enable", "--machines", "m1")
	c.ctl("apply", "--yes", "--set", "shop", units)
	production := c.identity("m2", "db.service")

	c.ctl("image", "push", "--set", "pr-a", c.archiveWith("preview:1", "preview"))
	project := c.dir(map[string]string{"compose.yaml": previewCompose, ".env": "PASSWORD=secret\n"})
	c.ctl("apply", "--yes", "--as", "pr-a", "--lifetime", "3d", project)
	c.ctl("volume", "snapshot", "pr-a_data")
	c.ctl("apply", "--yes", "--as", "pr-c", units)
	for _, trace := range []string{"stamp-pr-c-tidy.timer", "/var/lib/pr-c-notes", "pr-c-rows", "pr-a_data", "/which"} {
		if found := c.tracesOfPreviews(); !strings.Contains(found, trace) {
			t.Errorf("the search does not find %s:\n%s", trace, found)
		}
	}
	said := c.agreeing("destroy", "--set", "pr-a", "--purge", "--yes", "--timeout", "2m")
	for _, want := range []string{"volume pr-a_data", "secret pr-a-", "image preview:1", "certificate pr-a.", "purged\n"} {
		if !strings.Contains(said, want) {
			t.Errorf("the purge does not say %q:\n%s", want, said)
		}
	}

	c.previewKeepsExternalData()

	c.ctl("apply", "--yes", "--as", "pr-b", "--lifetime", "12s", units)
	c.awaitEndOfSet("pr-b")
	events := c.ctl("events", "-n", "300")
	for _, want := range []string{"application pr-b will be purged", "application pr-b has reached the end", "application pr-b is purged"} {
		if !strings.Contains(events, want) {
			t.Errorf("no event says %q:\n%s", want, events)
		}
	}
	if now := c.identity("m2", "db.service"); now != production {
		t.Errorf("production was %s, and is %s", production, now)
	}

	if err := c.lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	if said := c.agreeing("destroy", "--set", "pr-c", "--purge", "--yes", "--timeout", "3m"); !strings.Contains(said, "not purged yet: m2 is") {
		t.Errorf("while m2 is off, the purge says:\n%s", said)
	}
	c.refused(1, []string{"being purged"}, "apply", "--yes", "--as", "pr-c", units)
	if r := c.try("status"); !strings.Contains(r.stdout, "its purge waits for a machine") {
		t.Errorf("status: %v", r)
	}
	c.must("m1", "systemctl", "restart", "clusterd")
	c.powerOn("m2")
	c.awaitEndOfSet("pr-c")
	// A machine that was off removes the kept files of containers at its second sweep, after ten minutes.
	c.eventually("no file of a preview is left", 11*time.Minute, func() (string, bool) {
		found := c.tracesOfPreviews()
		return found, found == ""
	})
	c.becomeActive("db")
	if got := c.ctl("exec", "db", "cat", "/data/rows", "/run/secrets/key"); !strings.HasPrefix(got, "row\n") {
		t.Errorf("production has %q", got)
	}
	c.hasNoKeyOfPreviews()
}

const externalCompose = `services:
  web:
    image: busybox
    command: sleep infinity
    stop_signal: SIGKILL
    volumes: ["own:/own", "fixtures:/data:ro"]
    secrets: [token]
    x-cluster: {UpdateSettle: 0}
volumes:
  own:
  fixtures: {external: true, name: demo-fixtures}
secrets:
  token: {external: true, name: demo-token}
`

// previewKeepsExternalData ends a preview by its lifetime, and the next by a purge. Both mount a volume and
// a secret that are named after them.
func (c *cluster) previewKeepsExternalData() {
	c.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.AddFS(fstest.MapFS{"seed": {Data: []byte("rows"), Mode: 0o644}}), w.Close()); err != nil {
		c.Fatal(err)
	}
	c.ctl("volume", "import", "demo-fixtures", c.file("seed.tar", archive.String()), "--machine", "m1")
	c.ctl("secret", "set", "demo-token", c.file("token", "-token"))
	project := c.dir(map[string]string{"compose.yaml": externalCompose})
	c.ctl("apply", "--yes", "--as", "demo", "--lifetime", "12s", project)
	c.awaitEndOfSet("demo")
	if list := c.ctl("volume", "list"); !strings.Contains(list, "demo-fixtures") || strings.Contains(list, "demo_own") {
		c.Errorf("after the lifetime, the volumes are:\n%s", list)
	}
	c.ctl("apply", "--yes", "--as", "demo", "--lifetime", "1d", project)
	if got := c.ctl("exec", "demo-web", "cat", "/data/seed", "/run/secrets/token"); got != "rows-token" {
		c.Errorf("the second preview has %q", got)
	}
	said := c.agreeing("destroy", "--set", "demo", "--purge", "--yes")
	for _, want := range []string{"delete    volume demo_own", "demo-fixtures: it is external", "demo-token: it is external"} {
		if !strings.Contains(said, want) {
			c.Errorf("the purge does not say %q:\n%s", want, said)
		}
	}
	c.agreeing("volume", "rm", "--yes", "demo-fixtures")
}

// TestPurgeRemovesFetchedImages runs previews on all of three machines, of which two keep each image. One
// preview has the image of production.
func TestPurgeRemovesFetchedImages(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "fetched", Machines: 3})
	machines := []string{"m1", "m2", "m3"}
	deploy := func(set, image string) {
		c.ctl("image", "push", "--set", set, c.archiveWith(image+":1", image))
		units := map[string]string{}
		for _, m := range machines {
			units[m+".container"] = "[Container]\nImage=" + image + ":1\nExec=sleep infinity\nStopSignal=KILL\n" +
				"[X-Cluster]\nUpdateSettle=0\nMachineID=" + m + "\n"
		}
		c.ctl("apply", "--yes", "--as", set, c.dir(units))
	}
	haveImages := func(want string) {
		for _, m := range machines {
			c.eventually(m+" has the images "+want, soon, func() (string, bool) {
				found := c.must(m, "sh", "-c", "grep -h . /var/lib/nsrun/images/layers/*/which | sort | xargs")
				return found, found == want
			})
		}
	}
	deploy("live", "shop")
	deploy("pr-a", "preview")
	deploy("pr-b", "shop")
	haveImages("preview shop")
	c.ctl("stop", "live-m1", "live-m2", "live-m3")
	c.agreeing("destroy", "--set", "pr-a", "--purge", "--yes")
	c.agreeing("destroy", "--set", "pr-b", "--purge", "--yes")
	haveImages("shop")
}

func (c *cluster) awaitEndOfSet(set string) {
	c.Helper()
	c.eventually(set+" is gone", 3*time.Minute, func() (string, bool) {
		r := c.try("list-sets", "--output", "json")
		return r.String(), r.code == 0 && !strings.Contains(r.stdout, `"`+set+`"`)
	})
}

// hasNoKeyOfPreviews stops the cluster. Unit files go a minute after their last user, so their content is not searched.
func (c *cluster) hasNoKeyOfPreviews() {
	c.must("m1", "systemctl", "stop", "clusterd")
	c.openRegistry(func(ctx context.Context, kv clientv3.KV) {
		all, err := kv.Get(ctx, keys, clientv3.WithPrefix())
		if err != nil || len(all.Kvs) == 0 {
			c.Fatalf("read the registry: %v, %v", all, err)
		}
		for _, rec := range all.Kvs {
			key := strings.TrimPrefix(string(rec.Key), keys)
			if key == registry.LastClaimKey {
				continue // the cluster's one guard of claims, which the next claim overwrites
			}
			names := func(set string) bool {
				return strings.Contains(key, set) || !strings.HasPrefix(key, "files/") && strings.Contains(string(rec.Value), set)
			}
			isOfImage := strings.HasPrefix(key, "images/records/") || strings.Contains(key, "/orders/")
			if isOfImage || slices.ContainsFunc([]string{"pr-a", "pr-b", "pr-c", "declared/demo"}, names) {
				c.Errorf("the key %s is left: %q", key, rec.Value)
			}
		}
	})
}
