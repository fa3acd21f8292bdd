package access

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestEverythingOverSSH uses a cluster of machine add from a laptop that reaches only port 22. The
// units run on m2, which is no control machine and may not read the cluster.
func TestEverythingOverSSH(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "overssh", Machines: 2, Keep: *cluster.Keep})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.AddSudoUser("m1", "admin", "")
	for _, m := range f.Servers {
		f.Must(m, "nft", "add table inet only22; add chain inet only22 in { type filter hook input priority -10; };"+
			"add rule inet only22 in ip saddr "+addressOnLaptop(f, f.Laptop)+" tcp dport != 22 drop")
	}
	f.Type("clusterctl machine add --yes admin@m1 root@m2 && clusterctl machine cordon m1")
	mayNotRead(f, "m2")
	buildsOverSSH(f)
	f.Write("shop/compose.yaml", `services:
  web:
    image: app:1
    command: [/bin/busybox, sh, -c, "echo hello | /bin/busybox tee /data/index.html; exec /bin/busybox httpd -f -h /data"]
    stop_signal: SIGKILL
    volumes: ["data:/data"]
volumes:
  data: {name: pages}
`)
	f.Type("echo 'a long enough phrase' >phrase; head -c 20M /dev/urandom >big; echo more >more")
	const readsThePage = `code=$(grep -oE '[A-Z0-9]{26}' out | head -1) && [ "$code" ] &&
		token=$(curl -s -X POST --oauth2-bearer $code http://127.0.0.1:8081/session | cut -d'"' -f4) &&
		curl -sN -m 30 --oauth2-bearer $token -H 'Accept: text/event-stream' http://127.0.0.1:8081/units | grep -om1 shop-web`
	// until runs a command in the background until a check succeeds.
	until := func(command, check string) string {
		return fmt.Sprintf(": >out; %s >out & for i in $(seq 300); do { %s; } 2>/dev/null && break; sleep 0.2; done; kill $!; wait", command, check)
	}
	for _, c := range [][2]string{
		{"cd shop; clusterctl compose up -d", ""},
		{"cd shop; clusterctl compose ps", "web"},
		{"cd shop; clusterctl compose logs", "hello"},
		{"cd shop; echo piped | clusterctl compose exec -T web /bin/busybox cat", "piped"},
		{"cd shop; clusterctl compose run --rm web /bin/busybox wget -qO- http://web", "hello"},
		{"clusterctl list-units shop-web", addressOnLaptop(f, "m2")},
		{"clusterctl exec shop-web -- /bin/busybox false; echo $?", "1"},
		{"clusterctl cp big shop-web:/data/big", ""},
		{"clusterctl cp shop-web:/data/big back && cmp big back", ""},
		{until("clusterctl port-forward shop-web 8080:80", "curl -sfZ --parallel-immediate 'http://127.0.0.1:8080/?[1-20]' | grep -c hello | grep -x 20"), "20"},
		{until("clusterctl journal -f shop-web", "grep hello out"), "hello"},
		{until("clusterctl web --no-open --port 8081", readsThePage), "shop"},
		{"clusterctl doctor || true", "m2"},
		{"clusterctl backup --passphrase-file phrase saved && test -s saved", ""},
		{"clusterctl volume export pages --stop | tar -xO --wildcards '*big' | cmp - big", ""},
		{"tar -c big more | clusterctl volume import copy --machine m2", ""},
		{"clusterctl volume export copy | tar -t", "more"},
		// timeout interrupts the whole process group, as Ctrl-C does. The cleanup needs no second login.
		{"cd shop; " + strings.Replace(until("timeout 100 clusterctl compose run --rm web /bin/busybox sh -c 'trap exit INT TERM; echo hello; /bin/busybox sleep 90 & wait'", "grep hello out"), "kill", "kill -INT", 1), "hello"},
		{"cd shop; clusterctl compose down", ""},
	} {
		withOneLogin(f, c[0], c[1], func() cluster.Result { return f.Tries(c[0]) })
	}
}

func addressOnLaptop(f *freshlab.Hosts, machine string) string {
	return strings.Fields(f.Type("getent ahostsv4 " + machine))[0]
}

func withOneLogin(f *freshlab.Hosts, what, want string, run func() cluster.Result) {
	f.Helper()
	count := func() (all int) {
		for _, m := range f.Servers {
			n, _ := strconv.Atoi(f.Must(m, "sh", "-c", "journalctl --sync; journalctl -u ssh -o cat | grep ^Accepted | wc -l"))
			all += n
		}
		return all
	}
	before := count()
	r := run()
	if logins := count() - before; r.Code != 0 || !strings.Contains(r.Stdout, want) || logins != 1 {
		f.Errorf("%s: %d logins; want one, and %q: %v", what, logins, want, r)
	}
}

// buildsOverSSH runs the client on the host, which has buildah. Only its ssh is in the lab's network.
func buildsOverSSH(f *freshlab.Hosts) {
	dir := f.TempDir()
	busybox, err := os.ReadFile("/bin/busybox")
	if err != nil {
		f.Fatal(err)
	}
	script := "#!/bin/sh\nPATH=/usr/sbin:/usr/bin BUILDAH_ISOLATION=chroot exec "
	for name, text := range map[string]string{
		"buildah":            script + needs.Program(f, "buildah", "buildah") + ` --root "${0%/*}/store" --runroot "${0%/*}/run" --storage-driver vfs "$@"`,
		"ssh":                script + "nsenter --net=" + f.Lab.Netns() + ` ssh -F "${0%/*}/config" "$@"`,
		"config":             fmt.Sprintf("IdentityFile %s/key\nIdentitiesOnly yes\nIdentityAgent none\nUserKnownHostsFile %[1]s/hosts\nStrictHostKeyChecking yes\n", dir),
		"key":                f.Type("cat .ssh/servers"),
		"hosts":              f.Type("cat .ssh/known_hosts"),
		"app/busybox":        string(busybox),
		"app/Dockerfile":     "FROM scratch\nCOPY busybox /bin/\nCOPY busybox /bin/tar\n",
		"built/compose.yaml": "services:\n  app:\n    build: ../app\n    command: /bin/busybox sleep infinity\n",
	} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o700)); err != nil {
			f.Fatal(err)
		}
	}
	cluster.RunHere(f, dir+"/buildah", "build", "-t", "app:1", dir+"/app")
	f.Env = []string{"PATH=" + dir, "CLUSTERCTL_ENDPOINT=ssh://admin@" + addressOnLaptop(f, "m1") + "?sudo"}
	defer func() { f.Env = nil }()
	withOneLogin(f, "apply", "", func() cluster.Result { return f.Try("apply", "--yes", dir+"/built") })
	withOneLogin(f, "image push", "", func() cluster.Result { return f.Try("image", "push", "app:1") })
}

func mayNotRead(f *freshlab.Hosts, machine string) {
	f.Helper()
	f.Eventually(machine+" to be refused", 2*time.Minute, func() (string, bool) {
		out, code := f.On(machine, "clusterctl", "list-units")
		if code == 0 {
			f.Fatalf("%s reads the cluster: %s", machine, out)
		}
		return out, code == 5 && strings.Contains(out, "certificate")
	})
}

// TestClientFollowsTheControlMachines begins with three clients that know only m1: the context of
// machine add, and hand-written files for ssh and for https.
func TestClientFollowsTheControlMachines(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.Boot(t, lab.Options{Name: "follows", Machines: 4, Keep: *cluster.Keep})
	f.Unpack(freshlab.NativeArchive(t, packaging.PresentVersion))
	f.Type("clusterctl machine add --yes root@m1")
	f.Type("ssh root@m1 'clusterd operator ann --role admin >&2 && tar -c ann*' | tar -x")
	f.Write("by-ssh", "[Cluster]\nEndpoint=ssh://root@m1\n")
	f.Write("by-https", "[Cluster]\nEndpoint=https://m1:7421\nCert=ann.crt\nKey=ann.key\nCA=ann-ca.crt\n")
	const otherLaptop = "export XDG_CONFIG_HOME=~/other XDG_STATE_HOME=~/other; "
	f.Type(otherLaptop + "clusterctl context add theirs --endpoint ssh://root@m1 && clusterctl machine add --yes root@m2 root@m3 && clusterctl machine add --yes --worker root@m4")
	clients := []string{"clusterctl", "clusterctl --config by-ssh", "clusterctl --config by-https"}
	for _, client := range clients {
		f.Eventually(client+" to know m2 and m3", time.Minute, func() (string, bool) {
			known := f.Type(client + " list-units && " + client + " context | grep -w yes")
			return known, strings.Contains(known, addressOnLaptop(f, "m2")) && strings.Contains(known, addressOnLaptop(f, "m3"))
		})
	}
	f.Type("cp -r .local/state asleep; cp -r asleep strict; echo 'a long enough phrase' >phrase")

	f.Must("m1", "nft", `add table inet hole; add chain inet hole in { type filter hook input priority -10; policy drop; }`)
	f.Eventually("a new leader", time.Minute, func() (string, bool) {
		out, code := f.On("m2", "clusterctl", "list-units")
		return out, code == 0
	})
	for _, client := range clients {
		for _, wantWaits := range []int{1, 0} {
			r := f.Tries(client + " --debug machine set m4 rack=7")
			t.Log(client, r.Stderr)
			waits := strings.Count(r.Stderr, "connect to ssh://") + strings.Count(r.Stderr, "no answer from https://")
			if r.Code != 0 || waits != wantWaits {
				t.Errorf("%s: it waited %d times, want %d: %v", client, waits, wantWaits, r)
			}
		}
	}
	mayNotRead(f, "m4")
	r := f.Tries("mv .ssh/known_hosts hosts; XDG_STATE_HOME=~/strict clusterctl list-units; code=$?; mv hosts .ssh/known_hosts; exit $code")
	if r.Code != 7 || !strings.Contains(r.Stderr, "Host key verification failed") {
		t.Errorf("machines with unknown keys: %v", r)
	}

	f.Must("m1", "sh", "-ec", "systemctl stop clusterd; nft delete table inet hole; rm -r /var/lib/clusterd; clusterd init; systemctl start clusterd")
	for _, client := range clients {
		followsM1 := strings.HasSuffix(client, "by-ssh") // that file names a machine, and no cluster
		if r := f.Tries("XDG_STATE_HOME=~/asleep " + client + " list-machines"); r.Code != 0 || strings.Contains(r.Stdout, "m4") == followsM1 {
			t.Errorf("%s, with m1 in another cluster: %v", client, r)
		}
	}
	f.Must("m1", "systemctl", "stop", "clusterd")

	f.Must("m2", "systemctl", "stop", "clusterd")
	f.Must("m3", "sh", "-ec", "systemctl stop clusterd; clusterd recover --yes; systemctl start clusterd")
	mayNotRead(f, "m4")
	f.Type("clusterctl backup --passphrase-file phrase saved && scp phrase saved root@m3:")
	f.Must("m3", "sh", "-ec", "systemctl stop clusterd; rm -r /var/lib/clusterd; clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd")
	mayNotRead(f, "m4")
	for _, client := range clients {
		f.Type(client + " list-units")
	}
}
