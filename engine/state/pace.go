package state

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// pace is what a file says about the speed of its updates.
type pace uint8

const (
	paceUnasked pace = iota
	paceOwn          // it sets UpdateSettle=
	paceByCheck      // only a health check could show that a copy works
	paceByStart      // its start ends when the program is ready
)

// IsTrusted says that an update may count on a copy before it has settled: its health check or the
// program itself says that it works, it has never crashed, and its file does not set UpdateSettle=.
// u may be a stand-in.
func (fs *Files) IsTrusted(u *Unit, id registry.MachineID) bool {
	o := u.Observed.At(id)
	if o.State() != registry.InstanceHealthy || o.Restarts > 0 {
		return false
	}
	p := fs.paceOf(fs.principal(u))
	return p == paceByStart || p == paceByCheck && o.Health == "healthy"
}

func (fs *Files) paceOf(u *Unit) pace {
	h := unit.Hash(u.Record.GetFile())
	if !fs.Has(h) {
		return paceOwn
	}
	f := fs.ByHash[h]
	if f.pace == paceUnasked {
		f.pace = paceIn(Parse(u.Name, fs.records.Text(h)))
	}
	return f.pace
}

func paceIn(p Parsed) pace {
	if p.Err != nil || p.File.SetsUpdateSettle() {
		return paceOwn
	}
	if p.Runs.ReportsReadiness() {
		return paceByStart
	}
	return paceByCheck
}
