package routes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"google.golang.org/protobuf/proto"
)

// keptIn returns the record as it is for the present epoch. It is the caller's, and has no nil map.
func keptIn(view registry.View) *registry.KeptAccessRules {
	k := &registry.KeptAccessRules{Lost: map[string]*registry.LostAccessRule{}, DroppedUnixMs: map[string]int64{}}
	proto.Merge(k, registry.Lookup[registry.KeptAccessRules](view, registry.KeptAccessRulesKey))
	if epoch := registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetEpoch(); k.Epoch != epoch {
		k.Epoch, k.Reported, k.Witnessed, k.Settled = epoch, nil, false, nil
	}
	return k
}

// guardsAt returns the access rules that requests for a path meet on a host.
func guardsAt(paths []ingress.PathAccessRules, path string) (best ingress.PathAccessRules) {
	for _, g := range paths {
		covers := g.Path == "/" || strings.HasPrefix(path+"/", g.Path+"/")
		if covers && len(g.Path) > len(best.Path) {
			best = g
		}
	}
	best.Path = path
	return best
}

// hasGuards reports whether the units guard a path as it was, and with passwords that are no older.
func (h *host) hasGuards(was ingress.PathAccessRules) bool {
	now := guardsAt(h.unitGuards, was.Path)
	return now.Guards == was.Guards && now.PasswordsUnixMs >= was.PasswordsUnixMs
}

// refuseLost closes the routes whose access rules a restore has undone.
func (h *host) refuseLost() {
	h.unitGuards = h.entry.PathGuards()
	for _, was := range h.lost {
		if h.hasGuards(was) {
			continue
		}
		why := "it had " + was.Guards + " before the restore; apply its files again"
		if guardsAt(h.unitGuards, was.Path).Guards == was.Guards {
			why = "it had newer passwords before the restore; set their secret again"
		}
		h.entry.Refuse(was, why+dropAdvice(route.Route{Host: h.name, Path: was.Path}))
	}
}

func dropAdvice(name route.Route) string {
	word := name.String()
	if strings.ContainsAny(word, "*!\"$&'();<>[]`{|}") {
		word = "ROUTE" // a shell would read it
	}
	return fmt.Sprintf(", or do without: clusterctl ingress drop-guards %s", word)
}

// readLost gives each host its lost guards.
func (x *index) readLost(p *status.Snapshot) {
	for name, h := range x.hosts {
		if len(h.lost) > 0 {
			h.lost, x.staleHosts[name] = nil, true
		}
	}
	x.lost = map[route.Route]ingress.PathAccessRules{}
	for name, was := range keptIn(p.View).Lost {
		if r, err := route.Parse(name); err == nil {
			x.lost[r] = ingress.PathAccessRules{Path: r.Path, Guards: was.GetGuards(), PasswordsUnixMs: was.GetPasswordsUnixMs()}
			h := x.ensureHost(r.Host)
			h.lost, x.staleHosts[r.Host] = append(h.lost, x.lost[r]), true
		}
	}
}

// regained returns the routes whose units have their lost guards again.
func (x *index) regained() (names []string) {
	for r, was := range x.lost {
		if x.hosts[r.Host].hasGuards(was) {
			names = append(names, r.String())
		}
	}
	return names
}

// forget takes routes out of the lost ones, so that their access rules can change again.
func forget(k *registry.KeptAccessRules, names ...string) {
	for _, name := range names {
		delete(k.Lost, name)
		k.Settled = append(k.Settled, name)
	}
}

// takeReport records the access rules of a proxy's table from before a restore that the units lack.
func (x *index) takeReport(k *registry.KeptAccessRules, m registry.MachineID, report ingress.AccessRuleReport) {
	if report.Epoch != 0 {
		k.Witnessed = true
	} else if !slices.Contains(k.Reported, string(m)) {
		k.Reported = append(k.Reported, string(m))
	}
	if report.Epoch >= k.Epoch {
		return
	}
	for hostName, paths := range report.Hosts {
		h := x.hosts[hostName]
		if h == nil {
			h = &host{}
		}
		// The backup may also have an open path below a guarded one.
		for _, g := range slices.Concat(paths, h.unitGuards) {
			name, was := route.Route{Host: hostName, Path: g.Path}.String(), guardsAt(paths, g.Path)
			isKnown := k.Lost[name] != nil || slices.Contains(k.Settled, name)
			if was.Guards != "" && !isKnown && !h.hasGuards(was) {
				k.Lost[name] = &registry.LostAccessRule{Guards: was.Guards, PasswordsUnixMs: was.PasswordsUnixMs}
			}
		}
	}
}

// lacksReports reports whether a proxy may still know guards that a restore has undone.
func lacksReports(p *status.Snapshot) bool {
	k := keptIn(p.View)
	if k.Epoch <= 1 || k.Witnessed {
		return false
	}
	return slices.ContainsFunc(ingressstatus.Machines(p), func(id registry.MachineID) bool {
		return p.Machine(id).State != api.StateDead && !slices.Contains(k.Reported, string(id))
	})
}

// drop gives up the kept guards of some routes, and returns the routes that had any.
func (x *index) drop(p *status.Snapshot, k *registry.KeptAccessRules, names []string) []string {
	dropped := map[string]bool{}
	for _, name := range names {
		if k.Lost[name] != nil {
			forget(k, name)
			dropped[name] = true
		}
	}
	for u := range x.units {
		for _, kept := range p.UnitRecords.KeptRules(u, registry.Lookup[registry.Unit](p.View, registry.UnitKey(u))) {
			if name := kept.Route.String(); slices.Contains(names, name) {
				k.DroppedUnixMs[name], dropped[name] = max(k.DroppedUnixMs[name], kept.UnixMs), true
			}
		}
	}
	return slices.Sorted(maps.Keys(dropped))
}

// committer writes to the registry.
type committer func(context.Context, []registry.Precondition, []registry.Op) (registry.Revision, error)

// editKept changes the record of kept guards. edit runs with the directory locked, maybe several times.
func (d *Directory) editKept(ctx context.Context, commit committer, edit func(*status.Snapshot, *index, *registry.KeptAccessRules)) error {
	for try := 1; ; try++ {
		var view registry.View
		var k *registry.KeptAccessRules
		err := d.readFresh(ctx, func(p *status.Snapshot) error {
			if d.index == nil {
				return api.Conflict(disabled)
			}
			view, k = p.View, keptIn(p.View)
			edit(p, d.index, k)
			return nil
		})
		if err != nil || proto.Equal(k, keptIn(view)) {
			return err
		}
		_, err = commit(ctx, []registry.Precondition{view.Unchanged(registry.KeptAccessRulesKey)}, []registry.Op{{Key: registry.KeptAccessRulesKey, Value: registry.Encode(k)}})
		if !errors.Is(err, registry.ErrPrecondition) || !control.MayRetry(ctx, try) {
			return err
		}
	}
}

// forgetRegained writes only if a route has its lost guards again.
func (d *Directory) forgetRegained(ctx context.Context, commit committer) error {
	d.mu.Lock()
	due := d.index != nil && len(d.index.regained()) > 0
	d.mu.Unlock()
	if !due {
		return nil
	}
	return d.editKept(ctx, commit, func(_ *status.Snapshot, x *index, k *registry.KeptAccessRules) { forget(k, x.regained()...) })
}

func (h handlers) reportGuards(
	r *handler.Request, report ingress.AccessRuleReport,
) (*ingress.AccessRuleReceipt, error) {
	receipt := &ingress.AccessRuleReceipt{}
	return receipt, h.directory.editKept(r.Context(), h.writer.Commit, func(_ *status.Snapshot, x *index, k *registry.KeptAccessRules) {
		x.takeReport(k, registry.MachineID(r.Caller.ID.Name), report)
		receipt.Epoch = k.Epoch
	})
}

func (h handlers) dropGuards(r *handler.Request, names ingress.RouteNames) (*ingress.RouteNames, error) {
	for i, name := range names.Routes {
		parsed, err := route.Parse(name)
		if err != nil {
			return nil, api.BadRequest("%.100q is no route: %v", name, err)
		}
		names.Routes[i] = parsed.String()
	}
	dropped := &ingress.RouteNames{}
	err := h.directory.editKept(r.Context(), h.writer.Commit,
		func(p *status.Snapshot, x *index, k *registry.KeptAccessRules) {
			dropped.Routes = x.drop(p, k, names.Routes)
		})
	if err == nil {
		r.Audit.Add("routes", strings.Join(dropped.Routes, " "))
	}
	return dropped, err
}
