package images

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestBuild takes images from a .build file and from buildah to running units, and back.
func TestBuild(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "build", Machines: 1})
	top := t.TempDir()
	write := func(path, text string) {
		t.Helper()
		path = filepath.Join(top, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	buildah := needs.Program(t, "buildah", "buildah")
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		t.Fatal(err)
	}
	// clusterctl finds no other tool, and this one has a store of its own.
	write("bin/buildah", fmt.Sprintf("#!/bin/sh\nPATH='%s' BUILDAH_ISOLATION=chroot exec %s --root %s/store --runroot %[3]s/run --storage-driver vfs \"$@\"\n", os.Getenv("PATH"), buildah, top))
	for _, checkout := range []string{"shop/", "other/shop/"} {
		write(checkout+"app/busybox", string(busybox))
		write(checkout+"app/which", "one")
		write(checkout+"app/Containerfile", "FROM scratch\nCOPY busybox /bin/\nCOPY which /\n")
		write(checkout+"app.build", "[Build]\nImageTag=app:1\nSetWorkingDirectory=app\n")
		write(checkout+"web@.container", "[Container]\nImage=app.build\nExec=/bin/busybox sleep infinity\nStopSignal=KILL\n[X-Cluster]\nInstances=2\nUpdateSettle=1\n")
		write(checkout+"migrate.container", "[Container]\nImage=app.build\nExec=/bin/busybox sh -c 'echo migrated-$$(/bin/busybox cat /which)'\n[Service]\nType=oneshot\n")
		write(checkout+"tick.container", "[Container]\nImage=app.build\nExec=/bin/busybox sh -c 'echo ticked-$$(/bin/busybox cat /which)'\n[Service]\nType=oneshot\n")
		write(checkout+"tick.timer", "[Timer]\nOnCalendar=*:*:0/2\nAccuracySec=100ms\n")
	}
	shop := filepath.Join(top, "shop")
	runs := func(when, want string, units ...string) {
		t.Helper()
		for _, name := range units {
			if got := c.Ctl("exec", name, "--", "/bin/busybox", "cat", "/which"); got != want {
				t.Fatalf("%s, %s has the image %s, want %s", when, name, got, want)
			}
		}
	}

	c.Env = []string{"PATH=" + filepath.Join(top, "none")}
	c.Refused(1, []string{"app.build", "install podman"}, "apply", "--yes", shop)
	c.Refused(2, []string{"use clusterctl apply"}, "start", shop)
	c.Env = []string{"PATH=" + filepath.Join(top, "bin")}
	if r := c.Try("apply", "--dry-run", shop); r.Code != 8 || !strings.Contains(r.Stdout, "with buildah") || strings.Contains(c.Ctl("image", "list"), "app") {
		t.Fatalf("a dry run must name the build, and push nothing: %v", r)
	}
	c.Ctl("apply", "--yes", shop)
	runs("after the first apply", "one", "web@1", "web@2")

	c.Env = []string{"PATH=" + filepath.Join(top, "none")}
	if said := c.Ctl("apply", "--yes", filepath.Join(top, "other/shop")); said != "6 as before\n" {
		t.Fatalf("another checkout, without a builder: %s", said)
	}
	c.Env = []string{"PATH=" + filepath.Join(top, "bin")}

	write("shop/app/notes", "the image doesn't have this file")
	history := c.Ctl("history", "--set", "shop")
	said := c.Ctl("apply", "--yes", shop)
	hasCondition := strings.Contains(said, "web@1.service (restarts, if the build")
	if !hasCondition || !strings.HasSuffix(strings.TrimSpace(said), "6 as before") {
		t.Errorf("a build that gives the same image: %s", said)
	}
	if now := c.Ctl("history", "--set", "shop"); strings.Count(now, "\n") != strings.Count(history, "\n") {
		t.Errorf("a build that gives the same image has made a release: %s", now)
	}

	write("shop/app/which", "two")
	if said := c.Ctl("apply", "--yes", shop); !strings.Contains(said, "1 of 2 layers sent") {
		t.Errorf("only the changed layer must be sent: %s", said)
	}
	runs("after a change", "two", "web@1", "web@2")
	c.Eventually("the jobs run with the new image", cluster.Soon, func() (string, bool) {
		said := c.Journal("m1", "migrate.service", "tick.service")
		return said, strings.Contains(said, "migrated-two") && strings.Contains(said, "ticked-two")
	})
	c.Ctl("rollback", "--set", "shop")
	runs("after the rollback", "one", "web@1", "web@2")

	single := c.File("single.container", "[Container]\nImage=mine:1\nExec=/bin/busybox sleep infinity\nStopSignal=KILL\n[X-Cluster]\nUpdateSettle=1\n")
	for _, which := range []string{"three", "four"} {
		write("shop/app/which", which)
		if said, err := exec.CommandContext(t.Context(), filepath.Join(top, "bin/buildah"), "build", "-t", "mine:1", filepath.Join(shop, "app")).CombinedOutput(); err != nil {
			t.Fatalf("buildah: %v\n%s", err, said)
		}
		c.Ctl("image", "push", "mine:1")
		c.Ctl("start", "--replace", single)
		runs("after a push", which, "single")
	}
	c.Refused(1, []string{"no such local image"}, "image", "push", "missing:1")
}
