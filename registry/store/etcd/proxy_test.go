package etcd

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

// Each case needs a process of its own, since net/http reads the variables once.
func TestMembersIgnoreTheProxyAndChildrenKeepIt(t *testing.T) {
	if os.Getenv("TEST_PROXY_CHILD") != "" {
		checkIgnoresProxy(t)
		return
	}
	for _, env := range [][]string{
		{"HTTPS_PROXY=http://127.0.0.1:3128"},
		{"HTTPS_PROXY=http://127.0.0.1:3128", "NO_PROXY=.example.org"},
		{"https_proxy=http://127.0.0.1:3128", "no_proxy=.example.org", "NO_PROXY="},
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(env, "TEST_PROXY_CHILD=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", env, err, out)
		}
	}
}

func checkIgnoresProxy(t *testing.T) {
	before := os.Environ()
	if err := IgnoreProxy(); err != nil {
		t.Fatal(err)
	}
	if after := os.Environ(); !slices.Equal(before, after) {
		t.Errorf("children get %v, want %v", after, before)
	}
	peers, err := transport.NewTransport(transport.TLSInfo{}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	if proxy, err := peers.Proxy(httptest.NewRequest("GET", "https://192.0.2.2:7423/raft", nil)); proxy != nil || err != nil {
		t.Errorf("a member would be called through %v: %v", proxy, err)
	}
}
