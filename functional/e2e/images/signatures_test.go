package images

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestSignedImages signs images with cosign, in both of its forms, and requires the signatures.
func TestSignedImages(t *testing.T) {
	program := needs.Built(t, filepath.Join(cluster.Bin, "cosign"), "bin/cosign")
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "signed", Machines: 2})
	dir := t.TempDir()
	ca := c.File("ca.crt", c.Must("m1", "cat", "/etc/nsrun/registry-ca.crt"))
	cosign := func(args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "nsenter", append([]string{"--net=" + c.Lab.Netns(), program}, args...)...)
		cmd.Dir, cmd.Env = dir, []string{"COSIGN_PASSWORD=", "HOME=" + dir, "PATH=" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("cosign %v: %v\n%s", args, err, out)
		}
	}
	sign := func(key, image string, flags ...string) {
		t.Helper()
		// With these flags cosign asks nobody but the lab's registry.
		cosign(append([]string{"sign", "--key", key + ".key", "--use-signing-config=false", "--tlog-upload=false", "--registry-cacert", ca, "10.77.0.1:5000/" + image}, flags...)...)
	}
	refuses := func(machine, why string, argv ...string) {
		t.Helper()
		if out, code := c.On(machine, argv...); code == 0 || !strings.Contains(out, "refused: the cluster's rule for docker.io/shop/*") || !strings.Contains(out, why) {
			t.Errorf("%v on %s exited with %d, want a refusal with %q:\n%s", argv, machine, code, why, out)
		}
	}
	text := func(image, machine string) string {
		return "[Container]\nImage=" + image + "\nExec=sleep infinity\nStopSignal=KILL\n[X-Cluster]\nMachineID=" + strings.TrimSpace(c.Must(machine, "cat", "/etc/machine-id")) + "\n"
	}
	cosign("generate-key-pair", "--output-key-prefix", "ours")
	cosign("generate-key-pair", "--output-key-prefix", "theirs")
	for _, which := range []string{"bundle", "tag", "unsigned", "theirs"} {
		testimages.PushWhich(c, "shop/app:"+which, which)
	}
	sign("ours", "shop/app:bundle")
	sign("ours", "shop/app:tag", "--new-bundle-format=false")
	sign("theirs", "shop/app:theirs")
	c.Ctl("start", c.File("web.container", text("shop/app:bundle", "m1")), c.File("old.container", text("shop/app:unsigned", "m2")))
	c.Must("m2", "sh", "-c", "nsrun save -o /var/tmp/unsigned.tar shop/app:unsigned && nsrun pull --alias=app.image shop/app:unsigned")
	web, old := c.Identity("m1", "web.service"), c.Identity("m2", "old.service")

	trust := []string{"image", "trust", "docker.io/shop/*", "--public-key", filepath.Join(dir, "ours.pub")}
	if r := c.Try(trust...); r.Code != 2 || !strings.HasPrefix(r.Stdout, "old.service on m2 would fail its next start") || strings.Count(r.Stdout, "\n") != 1 {
		t.Fatalf("want old.service alone to be named, and a question:\n%s", r)
	}
	c.Ctl(append(trust, "--yes")...)
	c.Eventually("m2 has the rule", cluster.Soon, func() (string, bool) {
		out, code := c.On("m2", "nsrun", "verify", "--signatures", "shop/app:unsigned")
		return out, code != 0
	})

	c.Must("m2", "nsrun", "run", "--rm", "shop/app:tag", "true")
	refuses("m2", "by another key", "nsrun", "pull", "shop/app:theirs")
	id := strings.TrimSpace(c.Must("m2", "nsrun", "images", "-q", "shop/app:unsigned"))
	for _, image := range []string{"shop/app:unsigned", id, "app.image", "docker-archive:/var/tmp/unsigned.tar"} {
		refuses("m2", "no signature", "nsrun", "run", "--rm", image, "true")
	}
	refuses("m2", "no signature", "nsrun", "run", "--rm", "--mount=type=image,source=shop/app:unsigned,target=/mnt", "shop/app:tag", "true")
	refuses("m2", "no signature", "nsrun", "tag", id, "mine")
	refuses("m2", "no signature", "nsrun", "pull", "shop/app:unsigned")
	refuses("m2", "no signature", "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "env", "HOME=/var/tmp/nobody", "nsrun", "pull", "shop/app:unsigned")

	// An unsigned new version is a bad one, also when its image is on the machine already.
	c.Must("m1", "sh", "-c", "mkdir /run/norules && cp /etc/nsrun/registries.conf /run/norules && NSRUN_CONF=/run/norules nsrun pull shop/app:unsigned")
	if r := c.Try("start", "--replace", c.File("web.container", text("shop/app:unsigned", "m1"))); r.Code == 0 || !strings.Contains(r.Stderr, "it has no signature") {
		t.Errorf("want the unsigned version to fail:\n%s", r)
	}
	c.Active("web.service")
	if web != c.Identity("m1", "web.service") || old != c.Identity("m2", "old.service") {
		t.Error("a running unit was restarted")
	}

	// The same holds for images that clusterd does not pull.
	plain := func(image string) string {
		_, placement, _ := strings.Cut(text(image, "m1"), "[X-Cluster]")
		return c.File("plain.service", "[Service]\nExecStart=/usr/bin/docker run --rm --stop-signal=KILL "+image+" sleep infinity\n[X-Cluster]"+placement)
	}
	c.Ctl("start", plain("shop/app:tag"))
	for name, file := range map[string]string{"plain.service": plain("shop/app:theirs"), "web.service": c.File("web.container", text("shop/app:unsigned\nPull=never", "m1"))} {
		before := c.Identity("m1", name)
		if r := c.Try("start", "--replace", file); r.Code == 0 || !strings.Contains(r.Stderr, "needs a signature") {
			t.Errorf("want the new version of %s to be refused:\n%s", name, r)
		}
		if before != c.Identity("m1", name) {
			t.Errorf("%s was stopped before the refusal", name)
		}
	}

	// A mistake in policy.conf neither stops all starts, nor lifts a rule.
	c.Must("m1", "sh", "-c", `printf '[Policy]\nBlock=docker.io/busybox\n' >/etc/nsrun/policy.conf && nsrun run --rm shop/app:tag true && echo Block=docker.io/a:1 >>/etc/nsrun/policy.conf`)
	c.Must("m1", "systemctl", "restart", "web.service")
	c.Says("m1", "web.service", "the last valid version applies")
	refuses("m1", "no signature", "nsrun", "run", "--rm", "shop/app:unsigned", "true")
	if out, code := c.On("m1", "nsrun", "pull", "busybox"); code == 0 || !strings.Contains(out, "Block=docker.io/busybox") {
		t.Errorf("a blocked image: exit %d\n%s", code, out)
	}
	if out, _ := c.On("m1", "clusterctl", "doctor", "--here"); !strings.Contains(out, "policy.conf:3") {
		t.Errorf("doctor does not name the mistake:\n%s", out)
	}

	// The rule needs no clusterd, and a machine that is silent is named.
	c.Must("m2", "sh", "-c", "systemctl stop clusterd && rm /run/clusterd/image-trust.json")
	refuses("m2", "no signature", "nsrun", "run", "--rm", "shop/app:unsigned", "true")
	if out := c.Ctl(append(trust, "--dry-run")...); !strings.Contains(out, "machine m2 was not checked") {
		t.Errorf("m2 is not named:\n%s", out)
	}
	c.Ctl("image", "untrust", "docker.io/shop/*")
	c.Must("m2", "systemctl", "start", "clusterd")
	c.Eventually("m2 runs unsigned images again", cluster.Soon, func() (string, bool) {
		out, code := c.On("m2", "nsrun", "run", "--rm", "shop/app:unsigned", "true")
		return out, code == 0
	})
}
