package bridge

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/network"
)

func TestEachSourceEndsTheWaitForChanges(t *testing.T) {
	ownNetwork(t)
	root := t.TempDir()
	d, err := network.Open(root)
	must(t, err)
	must(t, os.MkdirAll(d.Root()+"/gone", 0o700))
	events, err := subscribe(d)
	must(t, err)
	defer events.close()
	must(t, events.await(0))
	for _, command := range []string{
		"nft add table ip other", "ip rule add priority 7", "rmdir " + d.Root() + "/gone",
		"for on in 1 0; do echo $on >/proc/sys/net/ipv4/conf/lo/forwarding; done",
	} {
		must(t, exec.Command("sh", "-ec", command).Run())
		ended := make(chan error, 1)
		go func() { ended <- events.await(-1) }()
		select {
		case err := <-ended:
			must(t, err)
		case <-time.After(time.Minute):
			t.Fatalf("%s was not noticed", command)
		}
	}
}
