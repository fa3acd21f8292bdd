package releases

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

	"go.etcd.io/etcd/client/v3"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/testimages"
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
func tracesOfPreviews(c *cluster.Cluster) string {
	const find = `{ find /var /run /etc /sys/fs/cgroup \( -path '*pr-[abc][-_.]*' -o -regex '.*/layers/[0-9a-f]*/which' \) -print -prune;
		grep -ho 'pr-[abc][-_.][a-z]*' /proc/self/mountinfo; } 2>/dev/null | grep -v '/journal' | sed "s/^/$(hostname): /"; true`
	return c.Must("m1", "sh", "-c", find) + c.Must("m2", "sh", "-c", find)
}

// TestPreviews ends three previews beside production: by a purge, by a lifetime, and by a purge while a
// machine is off. Afterwards no key and no file has their names.
//
//test:heavy it may wait ten minutes for a sweep
func TestPreviews(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "previews", Machines: 2,
		Config: "[Clusterd]\nMachineLease=8s\n"}))
	units := c.DirWith(previewUnits)
	for _, name := range []string{"key", "pr-b-key", "pr-c-key"} {
		c.Ctl("secret", "set", name, c.File("value", "value"))
	}
	c.Ctl("ingress", "enable", "--machines", "m1")
	c.Ctl("apply", "--yes", "--set", "shop", units)
	production := c.Identity("m2", "db.service")

	c.Ctl("image", "push", "--set", "pr-a", testimages.ArchiveWith(c, "preview:1", "preview"))
	project := c.DirWith(map[string]string{"compose.yaml": previewCompose, ".env": "PASSWORD=secret\n"})
	c.Ctl("apply", "--yes", "--as", "pr-a", "--lifetime", "3d", project)
	c.Ctl("volume", "snapshot", "pr-a_data")
	c.Ctl("apply", "--yes", "--as", "pr-c", units)
	for _, trace := range []string{"stamp-pr-c-tidy.timer", "/var/lib/pr-c-notes", "pr-c-rows", "pr-a_data", "/which"} {
		if found := tracesOfPreviews(c); !strings.Contains(found, trace) {
			t.Errorf("the search does not find %s:\n%s", trace, found)
		}
	}
	said := c.Agreeing("destroy", "--set", "pr-a", "--purge", "--yes", "--timeout", "2m")
	for _, want := range []string{"volume pr-a_data", "secret pr-a-", "image preview:1", "certificate pr-a.", "purged\n"} {
		if !strings.Contains(said, want) {
			t.Errorf("the purge does not say %q:\n%s", want, said)
		}
	}

	previewKeepsExternalData(c)

	c.Ctl("apply", "--yes", "--as", "pr-b", "--lifetime", "12s", units)
	awaitEndOfSet(c, "pr-b")
	events := c.Ctl("events", "-n", "300")
	for _, want := range []string{"application pr-b will be purged", "application pr-b has reached the end", "application pr-b is purged"} {
		if !strings.Contains(events, want) {
			t.Errorf("no event says %q:\n%s", want, events)
		}
	}
	if now := c.Identity("m2", "db.service"); now != production {
		t.Errorf("production was %s, and is %s", production, now)
	}

	if err := c.Lab.Kill("m2"); err != nil {
		t.Fatal(err)
	}
	if said := c.Agreeing("destroy", "--set", "pr-c", "--purge", "--yes", "--timeout", "3m"); !strings.Contains(said, "not purged yet: m2 is") {
		t.Errorf("while m2 is off, the purge says:\n%s", said)
	}
	c.Refused(1, []string{"being purged"}, "apply", "--yes", "--as", "pr-c", units)
	if r := c.Try("status"); !strings.Contains(r.Stdout, "its purge waits for a machine") {
		t.Errorf("status: %v", r)
	}
	c.Must("m1", "systemctl", "restart", "clusterd")
	c.PowerOn("m2")
	awaitEndOfSet(c, "pr-c")
	// A machine that was off removes the kept files of containers at its second sweep, after ten minutes.
	c.Eventually("no file of a preview is left", 11*time.Minute, func() (string, bool) {
		found := tracesOfPreviews(c)
		return found, found == ""
	})
	c.BecomeActive("db")
	if got := c.Ctl("exec", "db", "cat", "/data/rows", "/run/secrets/key"); !strings.HasPrefix(got, "row\n") {
		t.Errorf("production has %q", got)
	}
	hasNoKeyOfPreviews(c)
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
func previewKeepsExternalData(c *cluster.Cluster) {
	c.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := errors.Join(w.AddFS(fstest.MapFS{"seed": {Data: []byte("rows"), Mode: 0o644}}), w.Close()); err != nil {
		c.Fatal(err)
	}
	c.Ctl("volume", "import", "demo-fixtures", c.File("seed.tar", archive.String()), "--machine", "m1")
	c.Ctl("secret", "set", "demo-token", c.File("token", "-token"))
	project := c.DirWith(map[string]string{"compose.yaml": externalCompose})
	c.Ctl("apply", "--yes", "--as", "demo", "--lifetime", "12s", project)
	awaitEndOfSet(c, "demo")
	if list := c.Ctl("volume", "list"); !strings.Contains(list, "demo-fixtures") || strings.Contains(list, "demo_own") {
		c.Errorf("after the lifetime, the volumes are:\n%s", list)
	}
	c.Ctl("apply", "--yes", "--as", "demo", "--lifetime", "1d", project)
	if got := c.Ctl("exec", "demo-web", "cat", "/data/seed", "/run/secrets/token"); got != "rows-token" {
		c.Errorf("the second preview has %q", got)
	}
	said := c.Agreeing("destroy", "--set", "demo", "--purge", "--yes")
	for _, want := range []string{"delete    volume demo_own", "demo-fixtures: it is external", "demo-token: it is external"} {
		if !strings.Contains(said, want) {
			c.Errorf("the purge does not say %q:\n%s", want, said)
		}
	}
	c.Agreeing("volume", "rm", "--yes", "demo-fixtures")
}

// TestPurgeRemovesFetchedImages runs previews on all of three machines, of which two keep each image. One
// preview has the image of production.
func TestPurgeRemovesFetchedImages(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "fetched", Machines: 3})
	machines := []string{"m1", "m2", "m3"}
	deploy := func(set, image string) {
		c.Ctl("image", "push", "--set", set, testimages.ArchiveWith(c, image+":1", image))
		units := map[string]string{}
		for _, m := range machines {
			units[m+".container"] = "[Container]\nImage=" + image + ":1\nExec=sleep infinity\nStopSignal=KILL\n" +
				"[X-Cluster]\nUpdateSettle=0\nMachineID=" + m + "\n"
		}
		c.Ctl("apply", "--yes", "--as", set, c.DirWith(units))
	}
	haveImages := func(want string) {
		for _, m := range machines {
			c.Eventually(m+" has the images "+want, cluster.Soon, func() (string, bool) {
				found := c.Must(m, "sh", "-c", "grep -h . /var/lib/nsrun/images/layers/*/which | sort | xargs")
				return found, found == want
			})
		}
	}
	deploy("live", "shop")
	deploy("pr-a", "preview")
	deploy("pr-b", "shop")
	haveImages("preview shop")
	c.Ctl("stop", "live-m1", "live-m2", "live-m3")
	c.Agreeing("destroy", "--set", "pr-a", "--purge", "--yes")
	c.Agreeing("destroy", "--set", "pr-b", "--purge", "--yes")
	haveImages("shop")
}

func awaitEndOfSet(c *cluster.Cluster, set string) {
	c.Helper()
	c.Eventually(set+" is gone", 3*time.Minute, func() (string, bool) {
		r := c.Try("list-sets", "--output", "json")
		return r.String(), r.Code == 0 && !strings.Contains(r.Stdout, `"`+set+`"`)
	})
}

// hasNoKeyOfPreviews stops the cluster. Unit files go a minute after their last user, so their content is not searched.
func hasNoKeyOfPreviews(c *cluster.Cluster) {
	c.Must("m1", "systemctl", "stop", "clusterd")
	controlplane.OpenRegistry(c, func(ctx context.Context, kv clientv3.KV) {
		all, err := kv.Get(ctx, controlplane.Keys, clientv3.WithPrefix())
		if err != nil || len(all.Kvs) == 0 {
			c.Fatalf("read the registry: %v, %v", all, err)
		}
		for _, rec := range all.Kvs {
			key := strings.TrimPrefix(string(rec.Key), controlplane.Keys)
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
