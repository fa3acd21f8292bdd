package pods

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func part(t *testing.T, name unit.Name, text string) *Part {
	t.Helper()
	loaded, err := container.Load(name, []byte(text+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return Read(name, loaded.File.Bytes())
}

const inPod = "[Container]\nImage=app\nPod="

func TestWhichPodAContainerIsIn(t *testing.T) {
	for _, c := range []struct {
		pod       unit.Name
		container string
		want      bool
	}{
		{"shop-pod.service", inPod + "shop.pod", true},
		{"shop-pod.service", inPod + "other.pod\n[Unit]\nRequires=shop-pod.service", false},
		{"shop-pod.service", inPod + "systemd-shop", true},
		{"shop-pod.service", "[Service]\nExecStart=nsrun run --pod systemd-shop app", true},
		{"shop-pod.service", inPod + "${POD}\n[Unit]\nBindsTo=shop-pod.service", true},
		{"shop-pod@1.service", inPod + "shop@%i.pod", true},
		{"shop-pod@2.service", inPod + "shop@%i.pod", false},
		{"shop-pod@1.service", inPod + "shop@.pod", true},
	} {
		if got := part(t, "web@1.service", c.container).IsIn(part(t, c.pod, "[Pod]")); got != c.want {
			t.Errorf("%q is in %s: %t", c.container, c.pod, got)
		}
	}
}

func TestWhichContainersHoldAPodBack(t *testing.T) {
	db := part(t, "db.service", inPod+"shop.pod")
	job := part(t, "db.service", inPod+"shop.pod\n[Service]\nType=oneshot")
	optional := part(t, "db.service", inPod+"shop.pod\nStartWithPod=false")
	const is = "its container db.service is "
	for _, c := range []struct {
		name string
		db   Container
		want string
	}{
		{"healthy", Container{Part: db, Active: "active", Health: "healthy"}, ""},
		{"unhealthy", Container{Part: db, Active: "active", Health: "unhealthy"}, is + "unhealthy"},
		{"restarting", Container{Part: db, Active: "activating"}, is + "starting"},
		{"crashed", Container{Part: db, Active: "failed", IsLaunched: true}, is + "down"},
		{"pulling its image", Container{Part: db, IsLaunched: true, IsPending: true}, is + "not started"},
		{"ended well", Container{Part: db, IsLaunched: true}, ""},
		{"stopped", Container{Part: db, Active: "failed"}, ""},
		{"a failed job", Container{Part: job, Active: "failed", IsLaunched: true}, ""},
		{"started by a timer", Container{Part: optional, Active: "activating"}, ""},
	} {
		web := Container{Part: part(t, "web.service", inPod+"shop.pod"), Active: "active"}
		if got := Unready([]Container{web, c.db}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
