package proxy

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/ingress"
)

func TestNestedSavedTableKeepsItsGuardAndIsReplaced(t *testing.T) {
	const nested = `{"epoch":1,"revision":1,"guardEpoch":1,"hosts":[{"name":"shop.test","routes":[` +
		`{"path":"/","stopped":true,"instances":[],"withOptions":{"path":"/","allow":["192.0.2.0/24"],` +
		`"guards":"allow=192.0.2.0/24","instances":[]}}]}]}`
	dir := t.TempDir()
	file := filepath.Join(dir, tableFile)
	if err := os.WriteFile(file, []byte(nested), 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, func(p *Proxy) { p.StateDir = dir })
	r.until("it has routes", func() bool { return r.p.Status().Revision == 1 })
	r.want(receive(r, r.start("GET", "/", ""))[:3], "403")

	var same ingress.Table
	r.check(json.Unmarshal([]byte(nested), &same))
	r.tables <- same
	r.until("the file has the plain form", func() bool {
		text, _ := os.ReadFile(file)
		return strings.Contains(string(text), `"allow"`) && !strings.Contains(string(text), "withOptions")
	})
}
