package server

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/fleetv1"
	"github.com/clusterd/clusterd/registry/openapi"
)

// describe serves what the API can do, as OpenAPI 3.
func (s *Server) describe(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(description(s.Version)) // an error means that the client is gone
	return nil
}

func description(version string) []byte {
	a := openapi.API{
		Title: "clusterd", Version: version, Error: api.Error{},
		About: "Over a unix socket, or TLS with an operator's certificate. error.exit is what clusterctl exits with.",
	}
	all, about := paths(), descriptions()
	for _, path := range slices.Sorted(maps.Keys(all)) {
		for _, route := range all[path] {
			call := about[route.method+" "+described(path)]
			call.Method, call.Path = route.method, path
			a.Calls = append(a.Calls, call)
		}
	}
	return a.Document()
}

// described is a path as descriptions has it.
func described(path string) string {
	if rest, old := strings.CutPrefix(path, fleetPrefixes[1]); old {
		return fleetPrefixes[0] + rest
	}
	return cmp.Or(strings.TrimPrefix(path, api.PathPrefix), path)
}

// descriptions give the purpose, input and output of each call, by method and path.
func descriptions() map[string]openapi.Call {
	all := peoplesCalls()
	maps.Copy(all, machinesCalls())
	maps.Copy(all, fleetsCalls())
	return all
}

const textType = "text/plain"

// upgrade is the status of calls that run a program.
var upgrade = []int{http.StatusSwitchingProtocols}

// peoplesCalls are the calls that people make.
func peoplesCalls() map[string]openapi.Call {
	one := []string{"machine"}
	return map[string]openapi.Call{
		"GET /openapi.json": {About: "This description", Type: "application/json"},
		"GET /version":      {About: "What this clusterd is", Gives: api.Version{}},
		"GET /metrics":      {About: "Metrics for Prometheus", Type: textType},

		"GET /units":                {About: "Units, by name", Query: []string{"name...", "set"}, Gives: api.Units{}},
		"GET /units/{unit}":         {About: "One unit", Gives: api.Unit{}},
		"GET /units/{unit}/history": {About: "A unit's versions", Gives: api.History{}},
		"GET /units/{unit}/journal": {About: "What a unit said", Query: []string{"machine", "lines", "output", "since", "follow"}, Type: textType},
		"GET /units/{unit}/status":  {About: "What systemctl status says of a unit", Query: one, Type: textType},
		"GET /units/{unit}/text":    {About: "A unit's file as a machine has it", Query: one, Type: textType},
		"POST /units/{unit}/look":   {About: "What systemctl shows of a unit", Query: one, Takes: api.Order{}, Type: textType},
		"POST /units/{unit}/order":  {About: "One of systemctl's verbs for a unit", Query: one, Takes: api.Order{}, Type: textType},
		"POST /units/{unit}/exec":   {About: "Run a program beside a unit; the connection changes to " + api.ExecProtocol, Query: one, Takes: api.Exec{}, Statuses: upgrade},
		"POST /units/{unit}/move":   {About: "Move a unit to a machine, once", Takes: api.MoveRequest{}, Gives: api.Unit{}},
		"POST /apply":               {About: "Change units: submit, load, start, stop, destroy", Takes: api.Apply{}, Gives: api.Applied{}},
		"POST /apply/{since}":       {About: "The same, unless one of the units has changed after that revision of the registry", Takes: api.Apply{}, Gives: api.Applied{}},
		"GET /files/{hash}":         {About: "A unit file, byte for byte", Type: textType},
		"POST /watch":               {About: "Units, and again whenever one changes; empty lines between", Takes: api.WatchRequest{}, Gives: api.Unit{}, Type: jsonLines},
		"POST /journal":             {About: "Entries of all machines' journals, in the order of time", Takes: api.JournalRequest{}, Gives: map[string]any{}, Type: jsonLines},
		"POST /names":               {About: "Where the names of units lead", Takes: api.NamesRequest{}, Gives: api.NamedUnits{}, Type: jsonLines},

		"GET /machines":                         {About: "Machines", Query: []string{"count"}, Gives: api.Machines{}},
		"DELETE /machines/{machine}":            {About: "Take a machine out for good", Query: []string{"force"}, Gives: api.Removal{}},
		"GET /machines/{machine}/units":         {About: "The units of a machine", Gives: api.Units{}},
		"PUT /machines/{machine}/settings":      {About: "Cordon or drain a machine, or change its metadata", Takes: api.SettingsChange{}},
		"POST /machines/{machine}/confirm-dead": {About: "Move the units of a missing machine at once"},
		"POST /machines/{machine}/promote":      {About: "Have a machine become a control machine"},
		"POST /machines/{machine}/demote":       {About: "Have another machine take a control machine's place"},
		"POST /reboots":                         {About: "Reboot machines one after the other", Takes: api.RebootRequest{}},
		"DELETE /reboots":                       {About: "Forget the reboots that haven't begun"},
		"POST /machines/{machine}/exec":         {About: "Run a program on a machine; the connection changes to " + api.ExecProtocol, Takes: api.Exec{}, Statuses: upgrade},

		"POST /dry-run/apply":         {About: "Make all checks of POST /apply, and change nothing", Takes: api.Apply{}, Gives: api.DryRun{}},
		"POST /dry-run/apply/{since}": {About: "The same for POST /apply/{since}", Takes: api.Apply{}, Gives: api.DryRun{}},
		"POST /dry-run/reboots":       {About: "Make all checks of POST /reboots, and change nothing", Takes: api.RebootRequest{}},

		"POST /explain":  {About: "What keeps a unit off each machine", Takes: api.ExplainRequest{}, Gives: api.Explanation{}},
		"POST /simulate": {About: "Which units would move", Takes: api.Scenario{}, Gives: api.Prospect{}},
		"POST /verify":   {About: "What a machine's systemd says of unit files", Takes: api.VerifyRequest{}, Type: textType},
		"GET /usage":     {About: "CPU, memory and restarts, by machine and unit", Gives: []api.Usage{}},
		"GET /updates":   {About: "Which images have newer ones", Query: []string{"name..."}, Gives: api.Updates{}},
		"GET /snapshot":  {About: "The cluster's state as a file", Type: "application/octet-stream"},
		"GET /backup":    {About: "Everything needed to restore the cluster", Type: "application/octet-stream"},

		"GET /secrets":                    {About: "Secrets, without their texts", Gives: api.Secrets{}},
		"PUT /secrets/{secret}":           {About: "Set a secret", Takes: api.SecretText{}, Gives: api.SecretSet{}},
		"DELETE /secrets/{secret}":        {About: "Remove a secret"},
		"GET /data-problems":              {About: "Lost data, directories that stayed behind, and duplicate volumes", Query: []string{"unit"}, Gives: api.DataProblems{}},
		"POST /data-problems/acknowledge": {About: "Take problems off that list", Takes: api.DataAcknowledgement{}, Gives: api.DataProblems{}},

		"GET /volumes":                {About: "Named volumes", Gives: api.Volumes{}},
		"DELETE /volumes/{volume}":    {About: "Remove a volume", Query: one},
		"POST /volumes/{volume}/move": {About: "Copy a volume to another machine, and tell how far that is", Takes: api.VolumeMove{}, Gives: api.VolumeProgress{}},
		"POST /volumes/{volume}/plan": {About: "Check a move, and say which units must stop", Takes: api.VolumePlanRequest{}, Gives: api.VolumePlan{}},

		"POST /tokens":                 {About: "Make a token that lets a machine join", Takes: api.TokenRequest{}, Gives: api.TokenReply{}},
		"GET /operators":               {About: "People and their certificates", Gives: api.Operators{}},
		"POST /operators":              {About: "List a certificate that was made", Takes: api.OperatorMade{}},
		"DELETE /operators/{operator}": {About: "Revoke an operator's certificates", Gives: api.Revocation{}},
	}
}

// machinesCalls are the calls that machines make to each other.
func machinesCalls() map[string]openapi.Call {
	return map[string]openapi.Call{
		"POST /join":                {About: "For machines: join with a token", Takes: api.JoinRequest{}, Gives: api.Joined{}},
		"POST /renew":               {About: "Have one's certificate renewed", Takes: api.RenewRequest{}, Gives: api.Renewed{}},
		"POST /unit-secrets":        {About: "For machines: the secrets of their units", Takes: api.UnitSecretsRequest{}, Gives: api.UnitSecrets{}},
		"POST /control-credentials": {About: "For machines that become control machines: their keys", Takes: api.ControlRequest{}, Gives: api.ControlCredentials{}},

		"GET /local/journal/{unit}":          {About: "What a unit said on this machine", Query: []string{"lines", "output", "since", "follow"}, Type: textType},
		"POST /local/journal":                {About: "Entries of this machine's journal", Takes: api.JournalRequest{}, Gives: map[string]any{}, Type: jsonLines},
		"GET /local/status/{unit}":           {About: "What systemctl status says on this machine", Type: textType},
		"GET /local/text/{unit}":             {About: "A unit's file as this machine has it", Type: textType},
		"POST /local/verify":                 {About: "What this machine's systemd says of unit files", Takes: api.VerifyRequest{}, Type: textType},
		"POST /local/look/{unit}":            {About: "What systemctl shows on this machine", Takes: api.Order{}, Type: textType},
		"POST /local/order/{unit}":           {About: "One of systemctl's verbs on this machine", Takes: api.Order{}, Type: textType},
		"POST /local/exec":                   {About: "Run a program on this machine; the connection changes to " + api.ExecProtocol, Takes: api.Exec{}, Statuses: upgrade},
		"POST /local/exec/{unit}":            {About: "Run a program beside a unit of this machine; the connection changes to " + api.ExecProtocol, Takes: api.Exec{}, Statuses: upgrade},
		"GET /local/usage":                   {About: "CPU, memory and restarts on this machine", Gives: api.Usage{}},
		"POST /local/newest-image":           {About: "The newest images for a unit, as this machine finds them", Takes: api.VerifyFile{}, Gives: api.ImageAnswer{}},
		"DELETE /local/volumes/{volume}":     {About: "Remove this machine's volume"},
		"POST /local/volumes/{volume}/offer": {About: "Let another machine read a volume", Takes: api.VolumeOffer{}},
		"POST /local/volumes/{volume}/read":  {About: "For machines: a volume that was offered", Takes: api.VolumeRead{}, Type: "application/x-tar"},
		"POST /local/volumes/{volume}/take":  {About: "Copy a volume from another machine, and tell how far that is", Takes: api.VolumeTake{}, Gives: api.VolumeProgress{}},

		"POST /local/volumes/{volume}/survey": {About: "What a copy of this machine's volume needs", Gives: api.VolumeSurvey{}},
		"POST /local/volumes/{volume}/room":   {About: "What this machine has for a copy of a volume", Takes: api.VolumeRoomRequest{}, Gives: api.VolumeRoom{}},
		"POST /local/volumes/{volume}/have":   {About: "For machines: what they have of a volume that was offered", Takes: api.VolumeHave{}},
	}
}

// fleetsCalls are the calls of fleet's API.
func fleetsCalls() map[string]openapi.Call {
	return map[string]openapi.Call{
		"GET /fleet/v1/discovery":       {About: "fleet's API as its clients want it described", Type: "application/json"},
		"GET /fleet/v1/machines":        {About: "Machines, for fleet's clients", Query: []string{"nextPageToken"}, Gives: fleetv1.MachinePage{}},
		"PATCH /fleet/v1/machines":      {About: "Change metadata of machines", Takes: []fleetv1.Patch{}},
		"GET /fleet/v1/state":           {About: "What systemd says of units", Query: []string{"nextPageToken", "machineID", "unitName"}, Gives: fleetv1.StatePage{}},
		"GET /fleet/v1/state/{unit}":    {About: "What systemd says of a unit", Gives: fleetv1.State{}},
		"GET /fleet/v1/units":           {About: "Units, for fleet's clients", Query: []string{"nextPageToken"}, Gives: fleetv1.UnitPage{}},
		"GET /fleet/v1/units/{unit}":    {About: "One unit", Gives: fleetv1.Unit{}},
		"PUT /fleet/v1/units/{unit}":    {About: "Make a unit (201), or change its state (204)", Takes: fleetv1.Unit{}, Statuses: []int{http.StatusCreated, http.StatusNoContent}},
		"DELETE /fleet/v1/units/{unit}": {About: "Stop a unit and forget it"},
	}
}
