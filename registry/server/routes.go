package server

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/apply"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/openapi"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/acknowledgements"
	"github.com/clusterd/clusterd/registry/server/admission"
	"github.com/clusterd/clusterd/registry/server/changes"
	"github.com/clusterd/clusterd/registry/server/clusterbackups"
	"github.com/clusterd/clusterd/registry/server/credentials"
	"github.com/clusterd/clusterd/registry/server/exec"
	"github.com/clusterd/clusterd/registry/server/fences"
	"github.com/clusterd/clusterd/registry/server/findings"
	"github.com/clusterd/clusterd/registry/server/fleet"
	"github.com/clusterd/clusterd/registry/server/grants"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/images"
	"github.com/clusterd/clusterd/registry/server/images/trust"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/server/ingress/declarations"
	"github.com/clusterd/clusterd/registry/server/ingress/drains"
	"github.com/clusterd/clusterd/registry/server/ingress/routes"
	"github.com/clusterd/clusterd/registry/server/ingress/setup"
	"github.com/clusterd/clusterd/registry/server/ingress/traffics"
	"github.com/clusterd/clusterd/registry/server/ingress/trials"
	"github.com/clusterd/clusterd/registry/server/journal"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/server/names"
	"github.com/clusterd/clusterd/registry/server/networks"
	"github.com/clusterd/clusterd/registry/server/networks/reaches"
	"github.com/clusterd/clusterd/registry/server/oneoffs"
	"github.com/clusterd/clusterd/registry/server/operators"
	"github.com/clusterd/clusterd/registry/server/overviews"
	"github.com/clusterd/clusterd/registry/server/ports"
	"github.com/clusterd/clusterd/registry/server/purges"
	"github.com/clusterd/clusterd/registry/server/receivers"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/server/repositories"
	"github.com/clusterd/clusterd/registry/server/rotations"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/server/sessions"
	"github.com/clusterd/clusterd/registry/server/snapshots"
	"github.com/clusterd/clusterd/registry/server/units"
	"github.com/clusterd/clusterd/registry/server/usages"
	"github.com/clusterd/clusterd/registry/server/verifications"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/registry/server/volumes/carry"
	"github.com/clusterd/clusterd/registry/server/volumes/operations"
	"github.com/clusterd/clusterd/registry/server/volumes/replica"
)

// routes lists all that the API can do, with handlers that work on a control machine's registry.
// The calls and their order are the same for every Control.
//
// seen is what the caller sees of the cluster; for a deployer, only its sets. Handlers that read
// get that. Handlers that write for a deployer get e, the whole cluster, because they must notice
// what other sets have. They keep the caller to its sets themselves.
func (s *Server) routes(c *Control, e, seen *control.Env, w *control.Writer) []handler.Route {
	remote := control.NewRemote(e, s.Peers)
	applier := s.applier(c, e, w, remote)
	applier.Foresee = c.Foresee // for the warnings of plans, which operations have nobody to show
	unitChanges := changes.Handlers{Applier: applier}
	rollbacks := releaser.Rollbacks{Releaser: releases.NewReleaser(applier)}
	remover := machines.Remover{Env: seen, Writer: w, Credentials: s.Credentials, Wait: cmp.Or(c.leave, machines.LeaveWait)}
	keys := admission.Keys{Authority: c.Authority, PeerAuthority: c.PeerAuthority, GossipKey: c.GossipKey, KeyPrefix: c.KeyPrefix}
	keys.Dir = s.Keep
	watcher := cmp.Or[registry.Watcher](c.ClientWatcher, c.Store)
	certs := certificates.Handlers{Env: e, Writer: w, Watcher: watcher, Authority: c.Authority, Table: c.ingress.Table}
	all := slices.Concat(
		s.ownRoutes(),
		admission.Routes(remover, keys),
		acknowledgements.Routes(e, w),
		unitChanges.Routes(),
		replica.Routes(e, w, remote, s.Replicator),
		replica.HistoryRoutes(e, remote, s.Replicator),
		replica.Lister{Remote: remote, Authority: c.Authority}.Routes(e, s.Replicator),
		replica.LastBackups{Remote: remote, Authority: c.Authority}.Routes(e, s.Replicator),
		drains.Routes(e, remote, s.Ingress.Proxy),
		traffics.Routes(e, remote, s.Ingress.Proxy, c.ingress.Names),
		trials.Routes(e, remote, s.Ingress.Proxy),
		certs.Routes(),
		routes.OnlyIngress(e, certs.ProxyRoutes()...),
		clusterbackups.Routes(seen, w, c.Authority),
		credentials.Handlers{Env: e, Remote: remote, Authority: c.Authority, Replicator: s.Replicator,
			Logins: s.Images}.Routes(),
		declarations.Routes(e, w),
		exec.Routes(seen, remote, s.Executor),
		fences.Routes(e),
		fleet.Routes(seen, w, unitChanges.Apply),
		grants.Routes(e, w),
		images.Routes(e, seen, w, remote, c.Authority),
		images.LocalRoutes(s.Images),
		setup.Routes(e, w, remote, unitChanges.Apply, s.Ingress, c.Authority),
		journal.Routes(seen, remote, s.Journal, s.JournalCopies, c.journalBytes),
		journal.CopyRoutes(e, s.JournalCopies),
		machines.EndpointRoutes(e),
		machines.Routes(remover, remote, s.Executor),
		names.Routes(e, c.directory),
		routesForPrevious(),
		networks.Routes(seen, remote, c.networks, s.Probe),
		oneoffs.Routes(w),
		operators.Routes(e, w, s.Credentials, operators.Listeners{Names: s.learnRevoked, Serials: s.learnSerials}),
		operators.SudoRoutes(e, remote),
		overviews.Routes(seen),
		ports.Routes(seen, remote, s.Ports),
		purges.Routes(purges.NewPurger(applier, c.Authority)),
		reaches.Routes(s.Paths, s.MachineAt),
		receivers.Routes(seen, w, monitorcalls.NotificationSender{Authority: c.Authority, Deliver: c.Deliver}),
		releases.Routes(rollbacks.Releaser),
		repositories.Routes(e, w),
		rotations.Handlers{Env: e, Writer: w, Authority: c.Authority}.Routes(),
		routes.Routes(e, seen, w, c.ingress, c.certificatesOf, setup.AddressProblems(e, remote, s.Ingress), setup.AccessRuleGaps(e, remote, s.Ingress)),
		routes.ConfirmRoutes(c.ingress, setup.Unconfirmed(e, remote, s.Ingress)),
		secrets.Routes(e, seen, w, c.Authority, unitChanges.Write),
		sessions.Handlers{Env: e, Writer: w}.Routes(),
		snapshots.Handlers{Env: seen, Remote: remote, Find: s.Find, Keys: keys, Version: s.Version, AwayLimit: c.AwayLimit, Foresee: c.Foresee, Survival: c.Survival}.Routes(),
		trust.Routes(e, w, remote, s.TryTrust),
		units.Routes(seen, w, remote, c.Explain, s.Newest, journal.NewTail(seen, remote, s.Journal)),
		units.MoveDryRun{Env: seen, Foresee: c.ForeseeMove, Explain: c.Explain}.Routes(),
		usages.Routes(seen, remote, s.Past),
		verifications.Routes(e, w, s.Replicator),
		carry.Routes(e, remote, s.Directories),
		volumes.Routes(e, seen, w, remote, s.Volumes, c.ForeseeMove, rollbacks,
			replica.Lister{Remote: remote, Authority: c.Authority}),
		operations.Routes(seen, w),
	)
	return append(all, findings.Finder{Whole: e, Seen: seen, Subjects: all}.Route())
}

func (s *Server) applier(c *Control, e *control.Env, w *control.Writer, remote *control.Remote) apply.Applier {
	ports := setup.PortInspector{Here: s.Machine, Local: s.Ingress, Remote: remote}
	return apply.Applier{
		Env: e, Writer: w, Remote: remote, Names: c.directory, Passed: &c.passed, IngressMachines: ports.Machines,
		ImageVolumes:  images.Reader(e, remote, c.Authority),
		IsPublicImage: images.PublicAsker{Here: s.Machine, Store: s.Images, Remote: remote}.IsPublic,
	}
}

// ownRoutes are the calls about the server itself.
func (s *Server) ownRoutes() []handler.Route {
	metrics := handler.Raw(rpc.Of(api.MetricsCall), s.serveMetrics)
	metrics.Prefixes = append(metrics.Prefixes, "") // where Prometheus looks by default
	ofUnits := handler.Raw(monitorcalls.MetricsCall, func(r *handler.Request) error { return serveUnitMetrics(s, r) })
	ofUnits.Prefixes = metrics.Prefixes
	return []handler.Route{
		metrics,
		ofUnits,
		handler.JSON(rpc.Of(api.VersionCall), func(*handler.Request, api.None) (*api.Version, error) {
			return &api.Version{Version: s.Version, Cluster: s.Cluster, Machine: s.Machine, Control: s.control.Load() != nil}, nil
		}),
		handler.Raw(rpc.Of(api.OpenAPICall), func(r *handler.Request) error {
			_, _ = r.Content().Write(describe(s.Version, s.table)) // an error means that the client is gone
			return nil
		}),
	}
}

// binding is a Control with the routes whose handlers work on it.
type binding struct {
	*Control
	env     *control.Env
	writer  *control.Writer
	routes  []handler.Route
	backups replica.Lister
	role    context.Context // ends when the server gets another Control, or none
	endRole context.CancelFunc
}

func (s *Server) bind(c *Control) *binding {
	e := &control.Env{Cluster: s.Cluster, Machine: s.Machine, Local: s.Local, Now: s.Now, Log: s.Log,
		Heartbeat: cmp.Or(c.beat, api.WatchBeat), Registry: c, Cache: c.Cache, Notice: c.Notice}
	w := control.NewWriter(e, c.Store, c.Commit)
	backups := replica.Lister{Remote: control.NewRemote(e, s.Peers), Authority: c.Authority}
	return &binding{Control: c, env: e, writer: w, routes: s.routes(c, e, e, w), backups: backups}
}

// routeFor returns route i with the handler that answers a caller.
func (s *Server) routeFor(c *binding, i int, who control.Caller) *handler.Route {
	if !who.IsDeployer() {
		return &c.routes[i]
	}
	return &s.routes(c.Control, c.env, c.env.Within(who.Sets), c.writer)[i]
}

// describe returns the OpenAPI 3 document of routes.
func describe(version string, routes []handler.Route) []byte {
	a := openapi.API{
		Title: "clusterd", Version: version, Error: api.Error{},
		About: "Over a unix socket, or TLS with an operator's certificate. error.exit is what clusterctl exits with.",
	}
	all := byPath(routes)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		for _, i := range all[path] {
			r := routes[i]
			if r.Upgrade != "" {
				r.Statuses = []int{http.StatusSwitchingProtocols}
			}
			a.Calls = append(a.Calls, openapi.Call{Method: r.Method, Path: path, About: r.Summary, Query: strings.Fields(r.Query),
				Takes: r.In, Gives: r.Out, Type: r.Media, Statuses: r.Statuses})
		}
	}
	return a.Document()
}
