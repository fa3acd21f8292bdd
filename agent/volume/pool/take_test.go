package pool

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
)

func TestAReservationTakesTheRoomOfImages(t *testing.T) {
	p, disk := newFilePool(t, "6G")
	shell(t, disk, "fallocate -l 3G images")
	if err := p.Reserve(4000 * mib); !errors.Is(err, ErrFull) {
		t.Fatalf("beside the images: %v", err)
	}
	p.disks.Socket = filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", p.disks.Socket)
	must(t, err)
	server := http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var need diskspace.Need
		_, free, err := statDisk(disk)
		err = errors.Join(err, json.NewDecoder(r.Body).Decode(&need))
		if isWithinReach := need.Least.Bytes > free && need.Least.Bytes <= free+3<<30; isWithinReach && need.ForPool {
			err = errors.Join(err, os.Truncate(disk+"/images", 3<<30-(need.Least.Bytes-free)-mib))
		}
		if err != nil {
			t.Error(err)
		}
	})}
	go server.Serve(listener)
	defer server.Close()
	must(t, p.Reserve(4000*mib))
	shell(t, p.Dir, "fallocate -l 4000M restored")
	if left := allocatedMiB(t, disk+"/images"); left < 1000 {
		t.Errorf("it has asked for more than it needs: %d MiB of images are left", left)
	}
}
