package apply

import (
	"sync"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Passed remembers the files in which a version of systemd has found nothing, so that a change
// doesn't wait for systemd again after its dry run. The zero value is empty.
type Passed struct {
	mu    sync.Mutex
	files map[passedFile]bool
}

type passedFile struct {
	systemd      string
	name         unit.Name // specifiers and some types of units depend on it
	text         unit.Hash
	allowUnknown bool
}

// passedMax bounds the memory; beyond it, all is forgotten.
const passedMax = 4096

// without returns the request without the files that the machine's systemd has passed.
func (p *Passed) without(m host, r api.VerifyRequest) api.VerifyRequest {
	p.mu.Lock()
	defer p.mu.Unlock()
	files := r.Files
	r.Files = nil
	for _, f := range files {
		if !p.files[passedFile{m.version, f.Name, unit.HashOf(f.File), r.AllowUnknown}] {
			r.Files = append(r.Files, f)
		}
	}
	return r
}

func (p *Passed) add(m host, r api.VerifyRequest) {
	if m.version == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, f := range r.Files {
		if p.files == nil || len(p.files) == passedMax {
			p.files = map[passedFile]bool{}
		}
		p.files[passedFile{m.version, f.Name, unit.HashOf(f.File), r.AllowUnknown}] = true
	}
}
