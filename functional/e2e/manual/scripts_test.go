package manual

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestScriptsOfTheManual runs the deployment script of the page "scripts" through each outcome, and
// its clean-up script twice.
func TestScriptsOfTheManual(t *testing.T) {
	needs.Program(t, "jq", "jq")
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "scripts", Machines: 1})
	dir := t.TempDir()
	writeScriptsOfPage(t, dir, "scripts")
	const (
		good   = "[Service]\nExecStart=sleep infinity\n[X-Cluster]\nUpdateSettle=2s\n"
		deploy = "sh deploy.sh shop"
	)
	run := func(unitFile, line string, wantCode int, wantOutput string) {
		t.Helper()
		writeFileBelow(t, dir, "shop/web.service", unitFile)
		code, out := console.Shell(c, dir, line+" 2>messages")
		if code != wantCode || !regexp.MustCompile(wantOutput).MatchString(out) {
			_, messages := console.Shell(c, dir, "cat messages")
			t.Errorf("%s: exit code %d and %q, want %d and %q; its messages:\n%s", line, code, out, wantCode, wantOutput, messages)
		}
	}
	run(good, deploy, 0, `^deployed: release 1\n$`)
	run(good, deploy, 0, `^unchanged\n$`)
	run("ExecStart=sleep infinity\n", deploy, 2, `^invalid input: .*web.service:1`)
	run(good, deploy+" --set blog", 1, `^failed: .*belongs to the application shop`)
	run(good+"MachineMetadata=region=mars\n", deploy, 6, `^not placeable: web.service\n$`)
	run(good, deploy, 0, `^unchanged\n$`) // none of these has changed anything
	run(strings.Replace(good, "sleep infinity", "false", 1), deploy, 9, `^rolled back: web.service\n$`)
	c.Ctl("wait", "web", "--timeout", "1m")
	run(good, deploy, 0, `^unchanged\n$`)

	// A viewer passes the dry run, and is refused the change.
	c.Must("m1", "sh", "-c", "cd /root && clusterd operator vera --role viewer")
	writeFileBelow(t, dir, "shop/web.service", good+"[Service]\nNice=2\n")
	if code, out := console.Shell(c, dir, "tar -c shop deploy.sh | clusterctl lab shell m1 -- tar -x -C /root"); code != 0 {
		t.Fatal(out)
	}
	const asViewer = " --endpoint https://10.77.0.11:7421 --cert vera.crt --key vera.key --ca vera-ca.crt"
	out, code := c.On("m1", "sh", "-c", "cd /root && "+deploy+asViewer+" 2>/dev/null")
	if code != 5 || !strings.HasPrefix(out, "refused: ") {
		t.Errorf("as a viewer: exit code %d and %q, want 5 and a refusal", code, out)
	}

	slow := strings.Replace(good, "=2s", "=30s", 1) + "[Service]\nNice=1\n"
	run(slow, "TIMEOUT=5s "+deploy, 124, `^timeout: release \d+ goes on\n$`)

	run(good, "echo x | clusterctl secret set shop-key", 0, ``)
	run(good, "tar -c shop | clusterctl volume import shop-data --machine m1", 0, ``)
	for range 2 {
		run(good, "sh cleanup.sh shop shop-key shop-data", 0, ``)
		run(good, `for list in list-unit-files "secret list" "volume list"; do clusterctl $list -o name; done`, 0, `^$`)
	}

	c.Must("m1", "systemctl", "stop", "clusterd")
	run(good, deploy, 7, `^cluster unreachable`)
	run(good, "sh cleanup.sh shop shop-key shop-data", 1, `^$`)
}

// writeScriptsOfPage writes a page's blocks of shell code to the files that their first lines name.
func writeScriptsOfPage(t *testing.T, dir, page string) {
	text := walkthrough.PageText(t, page)
	for _, block := range regexp.MustCompile("(?s)```sh\n# (\\S+)\n(.*?)```").FindAllStringSubmatch(text, -1) {
		writeFileBelow(t, dir, block[1], block[2])
	}
}

func writeFileBelow(t *testing.T, dir, name, text string) {
	path := filepath.Join(dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}
