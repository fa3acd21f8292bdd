package overlayd

import (
	"context"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
)

// proxyUser follows the owner of [ingress.RunDir]. systemd chooses that user at each start of the
// proxy, and gives it to other services once the proxy has stopped.
type proxyUser struct {
	stop    context.CancelFunc // nil: it isn't followed
	running sync.WaitGroup
}

// follow starts or stops following. tell gets the present user before it returns, and then each
// new one; 0: there is none. report gets why changes may be missed, or nil.
func (p *proxyUser) follow(ctx context.Context, wanted bool, tell func(uint32), report func(error)) error {
	if wanted == (p.stop != nil) {
		return nil
	}
	if !wanted {
		p.close()
		tell(0)
		report(nil)
		return nil
	}
	files, err := kernelwatch.NewFiles()
	if err != nil {
		return err
	}
	if err := files.Add(filepath.Dir(ingress.RunDir), unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVE); err != nil {
		files.Close()
		return err
	}
	look := func() {
		// It is made first and given away then, and may be a link to a directory elsewhere.
		report(files.AddIfExists(ingress.RunDir, unix.IN_ATTRIB|unix.IN_DELETE_SELF))
		tell(ownerOf(ingress.RunDir))
	}
	look()
	ctx, p.stop = context.WithCancel(ctx)
	p.running.Go(func() {
		defer files.Close()
		for ; ; look() {
			if _, err := files.Next(ctx); err != nil {
				return
			}
		}
	})
	return nil
}

func (p *proxyUser) close() {
	if p.stop != nil {
		p.stop()
		p.running.Wait()
		p.stop = nil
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
