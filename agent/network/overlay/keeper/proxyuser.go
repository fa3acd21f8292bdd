package keeper

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/ingress"
)

// proxyUser follows the owner of [ingress.RunDir]. systemd chooses that user at each start of the
// proxy, and gives it to other services once the proxy has stopped.
type proxyUser struct {
	inotify *os.File // nil: it isn't followed
	running sync.WaitGroup
}

// follow starts or stops following. tell gets the present user before it returns, and then each
// new one; 0: there is none. report gets why changes may be missed, or nil.
func (p *proxyUser) follow(wanted bool, tell func(uint32), report func(error)) error {
	if wanted == (p.inotify != nil) {
		return nil
	}
	if !wanted {
		p.close()
		tell(0)
		report(nil)
		return nil
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return fmt.Errorf("watch %s: %w; raise fs.inotify.max_user_instances", ingress.RunDir, err)
	}
	if _, err := unix.InotifyAddWatch(fd, filepath.Dir(ingress.RunDir), unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVE); err != nil {
		unix.Close(fd)
		return fmt.Errorf("watch %s: %w; raise fs.inotify.max_user_watches", ingress.RunDir, err)
	}
	p.inotify = os.NewFile(uintptr(fd), "inotify")
	raw, _ := p.inotify.SyscallConn() // the file is open
	look := func() {
		// It is made first and given away then, and may be a link to a directory elsewhere.
		_ = raw.Control(func(fd uintptr) { // it fails only after close
			_, err := unix.InotifyAddWatch(int(fd), ingress.RunDir, unix.IN_ATTRIB|unix.IN_DELETE_SELF)
			if err == nil || errors.Is(err, unix.ENOENT) {
				report(nil)
				return
			}
			report(fmt.Errorf("watch %s: %w; raise fs.inotify.max_user_watches", ingress.RunDir, err))
		})
		tell(ownerOf(ingress.RunDir))
	}
	look()
	p.running.Go(func() {
		for events := make([]byte, 4<<10); ; look() {
			if _, err := p.inotify.Read(events); err != nil {
				return
			}
		}
	})
	return nil
}

func (p *proxyUser) close() {
	if p.inotify != nil {
		p.inotify.Close()
		p.running.Wait()
		p.inotify = nil
	}
}

// ownerOf returns 0 if the path is missing, or belongs to a user that other programs share.
func ownerOf(path string) uint32 {
	const nobody = 65534
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil || stat.Uid == nobody {
		return 0
	}
	return stat.Uid
}
