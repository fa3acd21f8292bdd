package functional

import (
	"strings"
	"testing"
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
	c := newTwoPorts(t, "pod")
	const onM2 = "Network=pod.network\n[X-Cluster]\nMachineID=m2\n"
	c.ctl("start", "--no-block",
		c.file("pod.network", overlayNetwork),
		c.file("front.pod", "[Pod]\nPublishPort=8080:80\n"+onM2+"Route=pod.example.org\n"),
		c.file("door.container", checkedInPod),
		c.file("caller.container", "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"+onM2))
	c.becomeActive("front-pod.service", "door.service", "caller.service")
	answers := func(want bool, why string) {
		t.Helper()
		c.eventually("both names follow the container", soon, func() (string, bool) {
			byName, _ := c.on("m2", "nsrun", "exec", "systemd-caller", "wget", "-qO-", "http://front-pod/")
			published, _ := c.on("m1", "curl", "-sS", "http://front-pod.cluster.internal:8080/")
			names := c.ctl("names", "front-pod")
			agree := strings.Contains(names, why)
			for _, page := range []string{byName, published} {
				agree = agree && strings.HasPrefix(page, "served") == want
			}
			return strings.Join([]string{byName, published, names}, "\n"), agree
		})
	}
	answers(false, "its container door.service is starting")
	// The ingress holds this request until it gives up on a ready instance.
	if page, err := c.request("GET", "https://pod.example.org/"); !strings.Contains(page, "no ready instance") {
		t.Errorf("the route answers %q, %v", page, err)
	}
	c.ctl("exec", "door", "touch", "/tmp/ready")
	answers(true, "yes")
	c.gets("https://pod.example.org/", "served")
	c.says("m2", "door.service", strings.TrimSpace(c.ctl("exec", "caller", "hostname", "-i"))+":")
	c.ctl("exec", "door", "rm", "/tmp/ready")
	answers(false, "its container door.service is unhealthy")
}
