package rolling

import (
	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// Migration is what the units with data that a unit comes after report of their slow starts.
type Migration struct {
	UnderWay    bool
	EndedUnixUs int64 // of the last one; 0: none has ended
}

// Excuse judges a report without blaming its instance for a migration. No instance fails during one, since the
// rollback would stop it half-way, and the restarts until its end don't count. The machines report all
// of that, so a new leader decides alike. migration is only called for an instance that fails.
func Excuse(
	o *registry.Observed, migration func() Migration, judge func(*registry.Observed) (State, string),
) (State, string) {
	state, why := judge(o)
	if state != Failing && state != Failed {
		return state, why
	}
	m := migration()
	if !m.UnderWay && o.MainStartUnixUs >= m.EndedUnixUs {
		return state, why
	}
	first := proto.CloneOf(o)
	first.Restarts = 0
	excused, _ := judge(first)
	switch {
	case excused != Failing && excused != Failed:
		return excused, ""
	case m.UnderWay:
		return Changing, ""
	}
	return state, why
}
