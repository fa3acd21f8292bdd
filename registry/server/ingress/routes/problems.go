package routes

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/reports"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

func (h handlers) problems(ctx context.Context, caller control.Caller) (*ingress.Problems, error) {
	list, err := h.describe(ctx, caller, false)
	if err != nil {
		return nil, err
	}
	found := &ingress.Problems{Problems: problemsOf(list.Routes, h.Now())}
	if !list.Enabled {
		return found, nil
	}
	whole := h.Cached()
	reported := reports.Read(whole)
	if !caller.IsDeployer() {
		found.Problems = append(found.Problems, h.addresses(ctx, whole)...)
		found.Problems = append(found.Problems, reported.Problems...)
		for i, warning := range list.Warnings {
			text, fix, _ := strings.Cut(warning, "; ")
			problem := ingress.Problem{Kind: list.WarningKinds[i], About: "ingress", Text: text, Fix: fix}
			found.Problems = append(found.Problems, problem)
		}
	}
	found.Sites = ingressstatus.SitesOf(h.seen.Cached()).ScaledToZero(list.Routes)
	if len(list.Routes) == 0 {
		return found, nil
	}
	seen, err := h.seen.Recent(ctx)
	if err != nil {
		return nil, err
	}
	troubled := ingressstatus.SitesOf(seen).Troubled(list.Routes)
	found.Sites = append(found.Sites, reported.AddOutages(troubled, list.Routes)...)
	if !caller.IsDeployer() {
		found.Dead = reported.Dead
	}
	return found, nil
}

// problemsOf names each problem once, though routes share hosts and instances.
func problemsOf(routes []ingress.RouteState, now time.Time) []ingress.Problem {
	all, named := []ingress.Problem{}, map[[2]string]bool{}
	add := func(kind, about, sentence string, unusable bool) (added *ingress.Problem) {
		if key := [2]string{about, sentence}; !named[key] {
			text, fix, _ := strings.Cut(sentence, "; ")
			all = append(all, ingress.Problem{Kind: kind, About: about, Text: text, Fix: fix, Unusable: unusable})
			named[key] = true
			added = &all[len(all)-1]
		}
		return added
	}
	for _, r := range routes {
		for i, warning := range r.Warnings {
			add(r.WarningKinds[i], r.Name, warning, false)
		}
		if len(r.Units) == 0 {
			add("unserved", r.Name, "not served: "+r.Problem, true)
		} else if r.Unserved {
			add("unserved "+string(r.Units[0]), r.Name, "not served by "+string(r.Units[0])+": "+r.Problem, true)
		}
		if c := r.Certificate; c.Problem != "" && !c.Pending {
			add(ingress.ProblemCertificate, string(r.Host), "certificate: "+c.Problem, !c.Expires.After(now))
		}
		for _, in := range r.Instances {
			if !in.Unusable {
				continue
			}
			about := strings.TrimSuffix(string(in.Unit), ".service")
			kind := "unusable " + in.Hostname
			if added := add(kind, about, "gets no requests on "+in.Hostname+": "+in.Why, r.Ready == 0); added != nil {
				added.Unit = in.Unit
			}
		}
	}
	return all
}
