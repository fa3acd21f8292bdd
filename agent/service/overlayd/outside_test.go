package overlayd

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestNameServers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "resolv.conf")
	must(t, os.WriteFile(file, []byte("# nameserver 10.0.0.1\nnameserver\nnameserver x\nnameserver\t10.50.0.2 # ours\n"), 0o600))
	if got := fmt.Sprint(nameServers(file+".missing", file)); got != "[10.50.0.2] <nil>" {
		t.Errorf("got %s", got)
	}
	if got, err := nameServers(filepath.Dir(file), file); len(got) != 1 || err == nil {
		t.Errorf("with a file that can't be read: got %v, %v", got, err)
	}
}
