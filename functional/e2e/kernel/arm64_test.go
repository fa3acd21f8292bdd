//test:inside TestKernelOfARM64
package kernel

import (
	"strings"
	"testing"
)

// TestPackageOnARM64 is the only test in the guest of TestKernelOfARM64.
func TestPackageOnARM64(t *testing.T) {
	showJournalOnFailure(t)
	saveImage(t)
	step := func(script string) {
		t.Helper()
		t.Logf("%s\n%s", script, run(t, server, script))
	}
	run(t, server, "ip link add uplink type veth peer name visitor; ip address add 192.0.2.1/24 dev uplink; ip link set uplink up; "+visitor)
	step("dpkg --install /usr/local/share/clusterd_*_arm64.deb")
	run(t, server, "cat >/etc/clusterd/clusterd.conf <<EOF\n"+config+"EOF")
	step("clusterd version; clusterd init --address 192.0.2.1; systemctl enable --now clusterd")
	await(t, server, "clusterctl list-machines", "alive")

	step(`printf '[Service]\nExecStart=/bin/sh -c "uname -m; exec sleep infinity"\n[X-Cluster]\nMachineMetadata=arch=arm64\n' >/run/hello.service
		clusterctl start /run/hello.service`)
	await(t, server, "clusterctl journal hello", "aarch64")

	// Starting a container takes assembly code and a table of system calls for each architecture.
	step("nsrun info")
	status := run(t, server, "nsrun run --rm --init docker-archive:/run/site.tar cat /proc/self/status")
	if !strings.Contains(status, "Seccomp:\t2") {
		t.Errorf("the container has no seccomp filter:\n%s", status)
	}

	step("clusterctl image push /run/site.tar; clusterctl ingress enable")
	run(t, server, "mkdir /run/site; cat >/run/site/compose.yaml <<'EOF'\n"+site+"EOF")
	step("clusterctl apply --yes /run/site")
	const page = "written by the job"
	await(t, server, "clusterctl ingress ca --domains= >/run/ca.crt; "+visit, page)
	await(t, server, "clusterctl exec site-client timeout 10 wget -qO- http://web:8080/", page)
	await(t, server, "clusterctl exec site-web stat -f -c %t /data", "9123683e") // btrfs
	t.Log(await(t, server, "clusterctl status", "all is well"))
}
