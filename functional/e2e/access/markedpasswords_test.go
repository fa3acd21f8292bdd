package access

import (
	"context"
	"crypto/rand"
	"crypto/sha1"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// vaultProject has a password in each place of a compose file. PUBLIC stands for a text that is no secret.
const vaultProject = `name: vault
services:
  app:
    image: busybox
    stop_signal: SIGKILL
    entrypoint: [sh, -c, 'httpd -h /etc; echo begun; while sleep 1; do :; done', '${ENTRYPOINT}']
    command: PUBLIC --password=${COMMAND}
    environment: {PASSWORD: '${ENVIRONMENT}'}
    env_file: app.env
    healthcheck: {test: 'echo wrong password ${HEALTHCHECK}; test ! -e /tmp/ill', interval: 1s, retries: 1}
    post_start: [{command: 'sh -c "echo hook" ${HOOK}', environment: [HOOK_VARIABLE]}]
    pre_stop: [{command: 'true ${HOOK}'}]
    secrets: [from-file, from-variable]
    configs: [settings]
    volumes: ['rows:/data', 'share:/share']
    annotations: {password: '${ANNOTATION}'}
    labels:
      password: ${LABEL}
      traefik.http.routers.app.rule: Host("vault.example")
      traefik.http.routers.app.middlewares: users
      traefik.http.middlewares.users.basicauth.users: ${USERS}
      traefik.http.services.app.loadbalancer.server.port: 80
    x-cluster: {MachineID: m2, Publish: true, UpdateSettle: 0}
volumes:
  rows: {x-cluster: {Backup: daily}}
  share: {driver_opts: {type: tmpfs, device: tmpfs, o: 'x-password=${MOUNT}'}}
secrets:
  from-file: {file: secret.txt}
  from-variable: {environment: SECRET}
configs:
  settings: {content: 'password=${CONFIG}'}
`

const vaultService = `[Service]
EnvironmentFile=./plain.env
LoadCredential=token
ExecStart=/bin/sh -c 'echo begun; while sleep 1; do :; done' ${PASSWORD}
[X-Cluster]
MachineID=m2
UpdateSettle=0
`

// TestMarkedPasswordsStayPrivate gives the cluster a password in each kind of input. m1 is the ingress, m2
// runs the units, and m4 is an ordinary machine. Each search must find a public text, and no password.
func TestMarkedPasswordsStayPrivate(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "marked", Machines: 3})
	controlplane.Controls(c, "m1", "m2", "m3")
	if _, err := c.Lab.Add(t.Context(), lab.Kind{}); err != nil {
		t.Fatal(err)
	}
	c.AwaitState("m4", "alive")
	c.Must("m4", "test", "!", "-e", controlplane.PKIDir+"ca.key")
	marker := rand.Text()
	public := rand.Text()
	sum := sha1.Sum([]byte(marker + "-visitor"))
	hash := base64.StdEncoding.EncodeToString(sum[:])
	search := func(where, text string) {
		t.Helper()
		if occurrences(text, public) == nil {
			t.Errorf("%s: the search doesn't find the public text in %d bytes", where, len(text))
		}
		if found := slices.Concat(occurrences(text, marker), occurrences(text, hash)); found != nil {
			t.Errorf("%s: %d passwords, such as\n%s", where, len(found), strings.Join(found[:min(len(found), 20)], "\n"))
		}
	}

	endCapture := captureBetweenMachines(c)
	giveMarkedPasswords(c, marker, hash, public)
	c.On("m1", "curl", "-s", "http://10.77.0.12:7421/"+public) // in clear text, so it is refused
	status := c.Ctl("status", "vault-app", "plain")
	for _, kind := range []string{"ENTRYPOINT", "COMMAND", "EnvironmentFile", "exec"} {
		if !strings.Contains(status, marker+"-"+kind) {
			t.Errorf("an admin sees no process with the password of %s:\n%s", kind, status)
		}
	}

	c.Must("m1", "sh", "-ec", "cd /root; clusterd operator ada --role viewer")
	c.Must("m1", "sh", "-ec", "cd /root; clusterd operator ci --role deployer --set other")
	search("a viewer", readAll(c, "m1", "/root/ada.crt", "/root/ada.key", "/root/ada-ca.crt"))
	search("a deployer", readAll(c, "m1", "/root/ci.crt", "/root/ci.key", "/root/ci-ca.crt"))
	asRoot := readAll(c, "m4", controlplane.PKIDir+"machine.crt", controlplane.PKIDir+"machine.key",
		controlplane.PKIDir+"ca.crt")
	search("root on m4", asRoot+readByCommands(c, "m4", "")+c.Must("m4", "systemctl", "cat", "other"))
	if cluster.WhereIs(c, "m4", public) == nil {
		t.Error("the search doesn't find the public text on m4")
	}
	if places := slices.Concat(cluster.WhereIs(c, "m4", marker), cluster.WhereIs(c, "m4", hash)); places != nil {
		t.Errorf("m4 has a password in %q", places)
	}
	search("packets between machines", endCapture())
}

// giveMarkedPasswords uses MARKER-KIND as the password of each kind of input. hash is that of the visitor's.
func giveMarkedPasswords(c *cluster.Cluster, marker, hash, public string) {
	c.Helper()
	in := diagnosis.NewInbox(c)
	own, _ := url.Parse(in.URL) // it is the inbox's own
	c.Ctl("notify", "add", "phone", in.URL+marker+"-receiver/phone")
	c.Pipe("m1", []byte(marker+"-login"), "clusterctl image login "+own.Host+" --username ci --password-stdin")
	c.SetSecret("backup", "RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD="+marker+"-backup\n")
	c.SetSecret("token", marker+"-set")
	c.Ctl("ingress", "enable", "--machines", "m1")

	variables := "USERS=ann:{SHA}" + hash + "\n"
	const kinds = "ENTRYPOINT COMMAND ENVIRONMENT HEALTHCHECK HOOK HOOK_VARIABLE ANNOTATION LABEL MOUNT SECRET CONFIG"
	for kind := range strings.FieldsSeq(kinds) {
		variables += kind + "=" + marker + "-" + kind + "\n"
	}
	c.Ctl("apply", "--yes", c.DirWith(map[string]string{
		"compose.yaml": strings.ReplaceAll(vaultProject, "PUBLIC", public),
		".env":         variables,
		"app.env":      "TOKEN=" + marker + "-env_file\n",
		"secret.txt":   marker + "-file",
	}))
	c.Ctl("apply", "--yes", "--set", "plain", c.DirWith(map[string]string{
		"plain.service": vaultService,
		"plain.env":     "PASSWORD=" + marker + "-EnvironmentFile\n",
	}))
	other := "[Container]\nImage=busybox\nUserNS=auto\nDropCapability=NET_RAW\nRunInit=yes\nEnvironment=TEXT=" + public +
		"\nExec=sleep infinity\n[X-Cluster]\nMachineID=m4\nUpdateSettle=0\n"
	c.Ctl("apply", "--yes", "--set", "other", c.File("other.container", other))
	const leaveProcess = `setsid sh -c 'while sleep 1; do :; done' $0 >/dev/null 2>&1 & sleep 1`
	c.Ctl("exec", "vault-app", "sh", "-c", leaveProcess, marker+"-exec")

	v := website.VisitTrusting(c, c.Ctl("ingress", "ca", "--domains="), "10.77.0.11", true)
	c.Eventually("the visitor is served", cluster.Soon, func() (string, bool) {
		address := "https://ann:" + marker + "-visitor@vault.example/passwd"
		request, _ := http.NewRequestWithContext(c.Context(), http.MethodGet, address, nil) // the address is valid
		request.Header.Set("Cookie", "password="+marker+"-cookie")                          // the program gets this one
		response, err := v.Client.Do(request)
		if err != nil {
			return err.Error(), false
		}
		defer response.Body.Close()
		return response.Status, response.StatusCode == http.StatusOK
	})

	c.Ctl("exec", "vault-app", "touch", "/tmp/ill")
	c.Eventually("the failed check is reported", cluster.Soon, func() (string, bool) {
		seen := c.Try("status", "vault-app").Stdout
		return seen, strings.Contains(seen, "wrong password {{secret.HEALTHCHECK}}")
	})
}

// occurrences returns the surroundings of a marker in a text: as it is, in hex, or at any offset in base64.
func occurrences(text, marker string) (found []string) {
	forms := []string{marker, hex.EncodeToString([]byte(marker))}
	for offset := range 3 {
		rest := marker[offset:]
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(rest[:len(rest)/3*3])))
	}
	const around = 80
	for _, form := range forms {
		parts := strings.Split(text, form)
		for i, after := range parts[1:] {
			before := parts[i]
			found = append(found, fmt.Sprintf("%q", before[max(0, len(before)-around):]+form+after[:min(len(after), around)]))
		}
	}
	return found
}

// captureBetweenMachines collects the packets from one machine to another, until end is called.
func captureBetweenMachines(c *cluster.Cluster) (end func() string) {
	c.Helper()
	labItself := netip.MustParseAddr("10.77.0.1")
	var packets strings.Builder
	ctx, stop := context.WithCancel(c.Context())
	wait, err := c.Lab.Capture(ctx, func(p []byte) {
		const headerBytes = 20
		if len(p) < headerBytes {
			return
		}
		if netip.AddrFrom4([4]byte(p[12:])) != labItself && netip.AddrFrom4([4]byte(p[16:])) != labItself {
			packets.Write(p)
		}
	})
	c.Cleanup(stop)
	if err != nil {
		c.Fatal(err)
	}
	return func() string {
		stop()
		if missed, err := wait(); err != nil || missed > 0 {
			c.Errorf("the capture missed %d packets: %v", missed, err)
		}
		return packets.String()
	}
}

// readAll returns all that the primary of a certificate gets from commands and from the API, refusals included.
func readAll(c *cluster.Cluster, machine, cert, key, ca string) string {
	c.Helper()
	flags := fmt.Sprintf("--endpoint https://10.77.0.11:7421 --cert %s --key %s --ca %s", cert, key, ca)
	all := readByCommands(c, machine, flags)
	get := func(paths []string) {
		argv := []string{"curl", "-sS", "--max-time", "5", "--cert", cert, "--key", key, "--cacert", ca}
		for _, path := range paths {
			argv = append(argv, "https://10.77.0.11:7421"+path, "https://10.77.0.12:7421"+path)
		}
		out, _ := c.On(machine, argv...) // streams end with a timeout
		all += out
	}
	get(readablePaths(c, c.Must(machine, "curl", "-fsS", "--cert", cert, "--key", key, "--cacert", ca,
		"https://10.77.0.11:7421/clusterd/v1/openapi.json")))

	var files []string
	known := c.Ctl("cat", "vault-app", "plain") + all
	for _, hash := range regexp.MustCompile(`\b[0-9a-f]{64}\b`).FindAllString(known, -1) {
		files = append(files, "/clusterd/v1/files/"+hash)
	}
	slices.Sort(files)
	get(slices.Compact(files))
	return all
}

// readablePaths returns each GET of the API, for each of the test's objects.
func readablePaths(c *cluster.Cluster, openAPI string) []string {
	c.Helper()
	var api struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal([]byte(openAPI), &api); err != nil {
		c.Fatal(err)
	}
	paths := []string{"/metrics", "/metrics/units", "/fleet/v1/units", "/fleet/v1/state"}
	for _, object := range [][2]string{{"vault-app.service", "vault"}, {"plain.service", "plain"}} {
		names := strings.NewReplacer("{unit}", object[0], "{set}", object[1], "{release}", "1", "{machine}", "m2",
			"{volume}", "vault_rows", "{network}", "vault_default", "{host}", "vault.example", "{", "", "}", "")
		for path, methods := range api.Paths {
			if methods["get"] == nil {
				continue
			}
			path = "/clusterd/v1" + strings.TrimPrefix(names.Replace(path), "/clusterd/v1")
			paths = append(paths, path)
			if strings.HasSuffix(path, "/journal") {
				for format := range strings.FieldsSeq("json json-pretty json-sse json-seq verbose export cat") {
					paths = append(paths, path+"?output="+format)
				}
			}
		}
		for format := range strings.FieldsSeq("short json verbose") {
			paths = append(paths, "/clusterd/v1/local/journal/"+object[0]+"?output="+format)
		}
		paths = append(paths, "/clusterd/v1/local/status/"+object[0], "/clusterd/v1/local/text/"+object[0])
	}
	if !slices.Contains(paths, "/clusterd/v1/units/plain.service/status") {
		c.Fatalf("the API's description has only %q", paths)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// readByCommands returns the output of all commands that only read.
func readByCommands(c *cluster.Cluster, machine, flags string) string {
	c.Helper()
	commands := []string{
		"status", "status m2", "events", "events --output json", "list-machines", "list-sets", "list-timers", "list-units",
		"list-unit-files", "names", "top --once", "routes", "doctor", "simulate --lose m2", "is-system-running",
		"grant list", "image list", "ingress show", "network list", "notify list", "operator list", "secret list",
		"volume list", "volume backups", "history --set vault", "history --set plain", "compose -p vault ps",
		"compose -p vault logs",
		"snapshot /tmp/seen && cat /tmp/seen && rm /tmp/seen",
	}
	units := []string{"vault-app", "plain", "other"}
	for _, unit := range units {
		for _, verb := range []string{"cat", "diff", "explain", "history", "list-dependencies", "show", "status"} {
			commands = append(commands, verb+" "+unit)
		}
	}
	for _, unit := range append(units, "clusterd", "clusterd-ingress", "clusterd-notify") {
		for _, format := range []string{"json", "verbose"} {
			commands = append(commands, "journal --lines 100000 --output "+format+" "+unit)
		}
	}
	script := ""
	for _, command := range commands {
		script += "clusterctl " + flags + " " + command + "; echo exit code $?\n"
	}
	out, _ := c.On(machine, "sh", "-c", script) // many are refused
	if misuse := regexp.MustCompile(`.*\nexit code 2\n`).FindAllString(out, -1); misuse != nil {
		c.Errorf("the test has wrong commands: %q", misuse)
	}
	return out
}
