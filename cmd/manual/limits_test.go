package manual

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// limitSources names, for a row of the page on limits, the constants that enforce it, each as
// "PACKAGE.NAME". A row whose limit is not a constant of this module has none.
var limitSources = map[string][]string{
	"a unit's name":                  {"unit.NameMax"},
	"a unit file":                    {"unit.FileMax"},
	"instances of a template":        {"unit.instancesMax", "registry/apps/deploy.InstancesMax"},
	"`MinAvailable=`":                {"unit.availableMax"},
	"words of one `[X-Cluster]` key": {"unit.wordsMax"},
	"`Priority=`":                    {"unit.priorityMax"},
	"versions kept of a unit":        {"registry.VersionsMax"},
	"errors reported for one file":   {"unit.errorsMax"},

	"the name of a unit that is [updated start-first](rollouts.md)": {"unit.startsFirstNameMax"},

	"time that `status` spends on checking which machines the cluster can lose": {"engine/advice.surveyMilliseconds"},
	"time that `status --full` spends on that check":                            {"engine/advice.fullSurveySeconds"},
	"instances of a template that `status` checks for sharing a machine":        {"engine/placement.crowdMax"},
	"machines that clusterctl remembers as fallback endpoints":                  {"registry/calls/machinecalls.LoginCandidatesMax"},

	"routes with access rules in an application": {"registry/policy/ownership.guardedMax"},
	"networks in `allow=`":                       {"unit/ingress/route.NetworksMax"},
	"`auth=`, `auth-headers=` or `auth-signin=`": {"unit/ingress/route.ValueMax"},

	"one bundled file":                        {"unit/bundle.SizeMax"},
	"all bundled files of a unit":             {"unit/bundle.TotalMax"},
	"bundled files and directories of a unit": {"unit/bundle.CountMax"},
	"a secret":                       {"registry/api/apitypes.SecretBytesMax"},
	"a secret's name":                {"unit/option.SecretNameMax"},
	"secrets in one `secret set`":    {"registry/api.SecretValuesMax"},
	"all values in one `secret set`": {"registry/api.SecretValuesSizeMax"},

	"problems in the overview":                   {"registry/status/overview.ProblemsMax"},
	"machines in the overview":                   {"registry/status/overview.MachinesMax"},
	"applications in the overview":               {"registry/status/overview.SetsMax"},
	"units on the map of machines":               {"registry/status/overview.UnitsMax"},
	"rows of a table on the page":                {"cmd/clusterctl/web.rowsMax"},
	"lines of a journal on the page":             {"cmd/clusterctl/web.linesMax"},
	"characters shown of a journal line":         {"cmd/clusterctl/web.lineMax"},
	"a plan or a diff on the page":               {"cmd/clusterctl/web.outputMax"},
	"curves in a chart":                          {"cmd/clusterctl/web.curvesMax"},
	"visible browser tabs that get live updates": {"cmd/clusterctl/web.localStreamsMax"},

	"copied lines of a unit":                {"registry/calls/monitorcalls.linesKept"},
	"copied events of a control machine":    {"registry/calls/monitorcalls.eventsKept"},
	"a copied line with its fields":         {"registry/calls/monitorcalls.EntryBytesMax"},
	"the copy of one machine's journal":     {"agent/machine/journalcopy.copyBytesMax"},
	"all copies on one log host":            {"agent/machine/journalcopy.storeBytesMax"},
	"free disk space that a log host needs": {"agent/machine/journalcopy.freeBytesMin"},
	"one response from a copy":              {"registry/server/journal.copiedBytesMax"},

	"units with a history on one machine":         {"agent/machine/usagehistory.unitsMax"},
	"machines searched for the history of a unit": {"registry/server/usages.machinesSearchedMax"},
	"machines asked in one request for history":   {"registry/server/usages.machinesAskedMax"},
	"samples in one response":                     {"registry/server/usages.samplesMax"},

	"receivers of notifications":                    {"registry/calls/monitorcalls.ReceiversMax"},
	"a receiver's name":                             {"registry/calls/monitorcalls.ReceiverNameMax"},
	"a receiver's mute":                             {"registry/calls/monitorcalls.MuteDaysMax"},
	"a receiver's URL":                              {"registry/calls/monitorcalls.URLBytesMax"},
	"the text of a notification":                    {"engine/task/notify.textBytesMax"},
	"open problems that are tracked for a receiver": {"engine/task/notify.noticesMax"},

	"text that variables expand to":                         {"cmd/clusterctl-compose/model.expansionMax"},
	"unset variables that warnings name":                    {"cmd/clusterctl-compose/model.unsetMax"},
	"all [declarations for labels](labels.md) in a cluster": {"registry/ingress/declare.BytesMax"},
	"a declared name":                                       {"registry/ingress/declare.NameMax"},
	"alternatives in a rule of Traefik":                     {"cmd/clusterctl-compose/ingress/routes.termsMax"},
	"imports of a site of Caddy":                            {"cmd/clusterctl-compose/ingress/routes.importsMax"},

	"a compose file, an env file": {"cmd/clusterctl-compose/model.fileMax"},
	"a project's name":            {"unit/app/scope.NameMax"},
	"replicas of a service":       {"cmd/clusterctl-compose/convert.replicasMax"},

	"`Copies=`":                                       {"unit.copiesMax"},
	"units recorded as users of one volume":           {"registry.VolumeUsersMax"},
	"volumes recorded as lost with a removed machine": {"registry/status/volumestatus.LossesMax"},

	"units changed by one request":                          {"registry/api.ChangesMax"},
	"names that braces expand to":                           {"cmd/clusterctl/internal/command/unitcmd.bracesMax"},
	"the reason given with `-m`":                            {"registry/api.ReasonMax"},
	"machines searched for the journal of a destroyed unit": {"registry/server/journal.machinesSearchedMax"},
	"the body of a request":                                 {"registry/api.BodyMax"},
	"the body of a request without a certificate":           {"registry/server.strangerBodyMax"},
	"names in one lookup of the API":                        {"registry/server/names.namesMax"},
	"entries in one page of fleet's API":                    {"registry/calls/fleetv1.PageMost"},

	"instances in one `apply`":                                          {"registry/apps/deploy.InstancesMax"},
	"all secrets of a unit":                                             {"registry/secret.TotalMax"},
	"one environment variable":                                          {"unit/container/envfile.VariableMax"},
	"units added or removed in a simulation":                            {"registry/api.ChangesMax"},
	"units added or removed in a viewer's simulation":                   {"registry/server/snapshots.viewerUnitsMax"},
	"units of a pattern that `status` shows in detail":                  {"cmd/clusterctl/internal/command/inspect.detailedMax"},
	"units in one `look` request of the API":                            {"registry/api.OrderUnitsMax"},
	"unit files on standard input":                                      {"cmd/clusterctl/internal/deploy/unitfile.streamBytesMax"},
	"units on standard input":                                           {"cmd/clusterctl/internal/deploy/unitfile.streamUnitsMax"},
	"hosts and addresses in one `grant`":                                {"registry/calls/appcalls.GrantNamesMax"},
	"volumes and secrets in one `grant`":                                {"registry/calls/appcalls.GrantNamesMax"},
	"the name after `--as`":                                             {"unit/app/scope.NameMax"},
	"an application's name":                                             {"registry/api.SetNameMax"},
	"the git remote and path that an application records as its origin": {"registry/api.SetOriginSizeMax"},
	"`--job-timeout`":                                                   {"registry/api.JobTimeoutDaysMax"},
	"all `--image` values of one `apply`":                               {"registry/api.ReleaseImagesSizeMax"},
	"names and digests of a unit's images":                              {"registry/api.UnitImagesSizeMax"},
	"releases kept of an application":                                   {"registry/apps.ReleasesMax"},
	"jobs or dead machines that a release's status names":               {"engine/controller/release.namedMax"},
	"names in the answer to a `PTR` query":                              {"registry/server/names.onMachineMax"},

	"metadata keys of a machine":           {"registry/status.metadataMax"},
	"a metadata key":                       {"registry/status.metadataKeyMax"},
	"a metadata value":                     {"registry/status.metadataValueMax"},
	"the cluster store":                    {"registry/store/etcd.DefaultQuotaBytes"},
	"an operator's certificate":            {"cmd/clusterd/internal/identity.daysMax"},
	"applications of one deployer":         {"registry/pki.SetsMax"},
	"the name of a deployer's application": {"registry/pki.setNameMax"},
	"certificates listed for one operator": {"registry/server/operators.certificatesMax"},

	"the lifetime of a login link to the [published web page](dashboard.md)": {"registry/calls/accesscalls.LoginLinkMinutes"},
	"the lifetime of a session on the published web page":                    {"registry/calls/accesscalls.SessionHours"},
	"unused login links, and sessions, of one person":                        {"registry/server/sessions.loginsMax"},

	"entries of all lists and maps in a request":                  {"registry/server/handler.entriesMax"},
	"units that one command waits for":                            {"registry/server/handler.watchedMax"},
	"lines of all unit files in a request":                        {"registry/apps/apply.linesMax"},
	"secrets, volumes and hosts that the units of a request name": {"registry/apps/apply.referencesMax"},
	"units of a small request":                                    {"registry/server/handler.smallUnitsMax"},
	"the body of a small request":                                 {"registry/server/handler.smallBytesMax"},
	"request bodies that wait in a queue":                         {"registry/server/handler.waitingBytesMax"},
	"requests for lists of units that a queue runs at once":       {"registry/server/handler.listsMax"},

	"the time for a client to read the next 64 KiB of a list or a large response": {"registry/server/handler.stallSeconds"},
	"memory for a simulation's new units":                                         {"engine/advice.demandsBytesMax"},

	"a configuration, certificate, key or passphrase file": {"unit/lib/smallfile.SizeMax"},

	"a container name that is derived from the unit's name": {"unit/container.nameMax"},
	"a container's host name":                               {"agent/runtime.hostnameMax", "unit/container.bytesMax"},
	"published ports of a container":                        {"unit/publish.PortsMax"},
	"volumes of a container":                                {"agent/runtime.fdsMax"},
	"groups of a container's user":                          {"agent/runtime.groupsMax"},
	"a seccomp profile":                                     {"agent/runtime.profileMax"},
	"instructions of a compiled seccomp profile":            {"agent/runtime/seccomp.instructionsMax"},
	"output kept of a health check":                         {"unit/container/health.OutputBytesMax"},
	"clients of a forwarded UDP port":                       {"agent/service/ipv6ports.callersMax"},

	"an image's repository name":           {"unit/run.repositoryBytesMax"},
	"an image's tag":                       {"unit/run.tagBytesMax"},
	"layers of an image":                   {"agent/image.LayersMax"},
	"an image's manifest or configuration": {"agent/image.DocumentBytesMax"},
	"a path in a layer":                    {"agent/image/unpack.pathBytesMax"},
	"depth of directories in a layer":      {"agent/image/unpack.depthMax", "agent/runtime/store.fillDepthMax"},
	"an extended attribute in a layer":     {"agent/image.valueBytesMax"},
	"the zstd window of a layer":           {"agent/image/unpack.windowBytesMax"},
	"user and group ids in a layer":        {"agent/image/unpack.idMax"},
	"entries of an image archive":          {"agent/image/archive.entriesMax"},
	"images pulled at once on a machine":   {"agent/hook/image/pull.pullsMax"},

	"copies of a pushed image":                                   {"registry/api.ImageCopiesMax"},
	"machines that fetch images from one machine at a time":      {"registry/api.ImageTakersMax"},
	"signatures of an image":                                     {"agent/image.SignaturesMax"},
	"all signatures of an image":                                 {"agent/image.SignaturesBytesMax"},
	"pages of an image's referrers":                              {"agent/image/pull.referrerPagesMax"},
	"one signature":                                              {"agent/image/signature.BytesMax"},
	"signers in the cluster's [rules for signatures](images.md)": {"registry/api.TrustRulesMax"},
	"a key or a trusted root in a rule for signatures":           {"registry/api.TrustFileBytesMax"},
	"all rules for signatures":                                   {"registry/api.TrustBytesMax"},

	"machines that `network check` asks": {"registry/network/overlay.AskedMax"},

	"a certificate's chain and key in PEM":   {"registry/ingress.CertificateSizeMax"},
	"domains of the cluster's own CA":        {"registry/ingress.DomainsMax"},
	"domains in `--acme-dns-domains`":        {"registry/ingress.DomainsMax"},
	"certificates in a chain":                {"registry/server/ingress/certificates.chainMax"},
	"ACME orders under way in the cluster":   {"registry/ingress.OrdersMax"},
	"stored certificates that no route uses": {"registry/server/ingress/certificates.UnusedMax"},

	"IP addresses that a machine reports": {"agent/machine.AddressesMax"},

	"a request's header":                                              {"agent/service/proxy.headerBytesMax"},
	"streams of one HTTP/2 connection":                                {"agent/service/proxy.streamsMax"},
	"the part of an HTTP/2 upload that the program has not read yet":  {"agent/service/proxy.uploadWindow"},
	"the part of a gRPC response that is buffered for a slow client":  {"agent/service/proxy.grpcWindow"},
	"connections to the proxy":                                        {"agent/service/proxy/clients.connectionsMax"},
	"connections from one address or IPv6 /64":                        {"agent/service/proxy/clients.clientMax"},
	"waiting requests of a route":                                     {"agent/service/proxy.routeWaitingMax"},
	"waiting requests of all routes":                                  {"agent/service/proxy.waitingMax"},
	"the part of a request's body that is buffered for a retry":       {"agent/service/proxy.replayBytesMax"},
	"responses whose clients have not read for more than 60 s":        {"agent/service/proxy.pausedMax"},
	"responses that wait for a [confirmation](confirm.md)":            {"agent/service/proxy.heldMax"},
	"the part of a response that is buffered before its confirmation": {"agent/service/proxy/confirmwait.ReadAheadMax"},
	"the bytes of one stream that wait for the next confirmation":     {"agent/service/proxy/confirmwait.StreamAheadMax"},
	"the bytes of all streams that wait for a confirmation":           {"agent/service/proxy/confirmwait.allAheadMax"},
	"connections of all [TCP routes](routing.md)":                     {"agent/service/proxy/clients.tcpConnectionsMax"},
	"the secret for basic auth (`password=`)":                         {"registry/ingress/htpasswd.BytesMax"},
	"a visitor's password":                                            {"registry/ingress/htpasswd.PasswordBytesMax"},
	"wrong passwords from one address or IPv6 /64":                    {"agent/service/proxy/passwords.guessesMax"},
	"passwords that wait to be verified":                              {"agent/service/proxy/passwords.waitingMax"},
	"verified passwords that are cached":                              {"agent/service/proxy/passwords.proofsMax"},
	"the body of a forward auth service's response":                   {"agent/service/proxy/accessrule.answerBytesMax"},
	"lines of the access log in a second":                             {"agent/service/proxy/accesslog.linesPerSecondMax"},
	"a value in the access log":                                       {"agent/service/proxy/accesslog.valueBytesMax"},

	"DNS queries of one container in a second":                 {"agent/service/names.questionsMax"},
	"DNS queries of one container that wait for other servers": {"agent/service/names.passedMax"},
	"DNS connections of one container":                         {"agent/service/names.connectionsMax"},
	"names that a machine caches":                              {"agent/service/names.namesMax"},
	"ports in the SRV records of a unit":                       {"registry/status/netstatus.portsMax"},
}

// TestLimitsAreTheConstants compares the figures of the page on limits with the source code.
// Most of the constants are not exported, so it reads their declarations.
func TestLimitsAreTheConstants(t *testing.T) {
	shown := map[string]string{}
	for line := range strings.Lines(page("limits")) {
		if strings.HasPrefix(line, "| ") {
			row := cells(strings.TrimSpace(line))
			shown[row[0]] = row[1]
		}
	}
	for what, sources := range limitSources {
		for _, source := range sources {
			dir, name, _ := strings.Cut(source, ".")
			if got, want := figure(shown[what]), declared(t, dir, name); got != want {
				t.Errorf("%s: the page says %q, but %s is %d", what, shown[what], source, want)
			}
		}
	}
}

// figure is the number that a text such as "1,000" or "8 MiB" stands for; 0 if there is none.
func figure(text string) int64 {
	digits, unit, _ := strings.Cut(strings.ReplaceAll(text, ",", ""), " ")
	n, _ := strconv.ParseInt(digits, 10, 64)
	return n << map[string]int{"KiB": 10, "MiB": 20, "GiB": 30}[unit]
}

// declared is the value of an integer constant that is written with literals only.
func declared(t *testing.T, dir, name string) int64 {
	files, err := filepath.Glob(filepath.Join(top, dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range files {
		text := read(t, path)
		if strings.HasSuffix(path, "_test.go") || !strings.Contains(text, name) {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(parsed) {
			if spec, ok := node.(*ast.ValueSpec); ok && spec.Names[0].Name == name && len(spec.Values) == 1 {
				value, err := types.Eval(token.NewFileSet(), nil, token.NoPos, types.ExprString(spec.Values[0]))
				if err != nil {
					t.Fatalf("%s in %s: %v", name, path, err)
				}
				n, _ := constant.Int64Val(value.Value)
				return n
			}
		}
	}
	t.Fatalf("%s has no constant %s", dir, name)
	return 0
}
