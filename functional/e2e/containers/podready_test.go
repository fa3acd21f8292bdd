package containers

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// The pod's check calls it by its own name, and passes only while the file /tmp/ready exists.
const checkedInPod = `[Container]
Image=busybox
Pod=front.pod
RunInit=yes
Exec=sh -c "echo served here >/tmp/index.html; exec httpd -f -v -p 0.0.0.0:80 -h /tmp"
HealthCmd=wget -qO- http://front-pod/ready
HealthInterval=1s
HealthRetries=1
HealthStartPeriod=10m
`

func TestPodGetsCallsWhileItIsReady(t *testing.T) {
	c := website.NewTwoPorts(t, "pod")
	const onM2 = "Network=pod.network\n[X-Cluster]\nMachineID=m2\n"
	c.Ctl("start", "--no-block",
		c.File("pod.network", netprobe.OverlayNetwork),
		c.File("front.pod", "[Pod]\nPublishPort=8080:80\n"+onM2+"Route=pod.example.org\n"),
		c.File("door.container", checkedInPod),
		c.File("caller.container", "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"+onM2))
	c.BecomeActive("front-pod.service", "door.service", "caller.service")
	answers := func(want bool, why string) {
		t.Helper()
		c.Eventually("both names follow the container", cluster.Soon, func() (string, bool) {
			byName, _ := c.On("m2", "nsrun", "exec", "systemd-caller", "wget", "-qO-", "http://front-pod/")
			published, _ := c.On("m1", "curl", "-sS", "http://front-pod.cluster.internal:8080/")
			names := c.Ctl("names", "front-pod")
			agree := strings.Contains(names, why)
			for _, page := range []string{byName, published} {
				agree = agree && strings.HasPrefix(page, "served") == want
			}
			return strings.Join([]string{byName, published, names}, "\n"), agree
		})
	}
	answers(false, "its container door.service is starting")
	// The ingress holds this request until it gives up on a ready instance.
	if page, err := c.Request("GET", "https://pod.example.org/"); !strings.Contains(page, "no ready instance") {
		t.Errorf("the route answers %q, %v", page, err)
	}
	c.Ctl("exec", "door", "touch", "/tmp/ready")
	answers(true, "yes")
	c.Gets("https://pod.example.org/", "served")
	c.Says("m2", "door.service", strings.TrimSpace(c.Ctl("exec", "caller", "hostname", "-i"))+":")
	c.Ctl("exec", "door", "rm", "/tmp/ready")
	answers(false, "its container door.service is unhealthy")
}
