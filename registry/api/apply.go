package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// ChangesMax is how many units one request may change.
const ChangesMax = 100_000

// partBytes is the size of the parts of an Apply that is too large for one request. It is
// well below BodyMax, because a control machine holds several copies of a request in memory.
const partBytes = 16 << 20

// DryRun is the answer to an Apply that passed all checks and was not carried out.
type DryRun struct {
	Notes []string `json:"notes,omitempty"` // as in Applied
	Joins bool     `json:"joins,omitempty"` // of a release: the same one is under way, and would only be waited for
	Keeps bool     `json:"keeps,omitempty"` // of a release: some units have Keep
	// Data is what the changes would do to volumes and directories.
	Data []DataEffect `json:"data,omitempty"`
	// Routes are the ways in which the changes would open routes to more callers.
	Routes []RouteEffect `json:"routes,omitempty"`
	// Ports are the published ports that would become public.
	Ports []PublicPort `json:"ports,omitempty"`
	// Unprotects is nil unless the changes would end protections. A dry run needs no consent.
	Unprotects *Unprotection `json:"unprotects,omitempty"`
	// Kept are the units of a rollback that would keep their present protections.
	Kept []KeptProtection `json:"kept,omitempty"`
}

// RouteEffect says that a route becomes public, or that its guard can be bypassed.
type RouteEffect struct {
	Kind  string `json:"kind"` // "public" or "bypass"; later releases may add others
	Route string `json:"route"`
	Text  string `json:"text"` // for people; it is among the answer's notes, too
}

// Apply changes units. The changes of one call are validated together and done
// in as few transactions as fit. What is too large for one request is sent in parts,
// after each part has passed a dry run.
func (c *Client) Apply(ctx context.Context, a Apply) (Applied, error) {
	call, parts := conditional(ctx, a, ApplyCall, ApplySinceCall), a.parts(BodyMax, partBytes)
	if len(parts) == 1 {
		return call.Do(ctx, c, a)
	}
	if _, err := c.DryRunApply(ctx, a); err != nil {
		return Applied{}, err
	}
	var all Applied
	units := make(map[unit.Name]Unit, len(a.Changes))
	for _, part := range parts {
		applied, err := call.Do(ctx, c, part)
		if err != nil && len(units) > 0 {
			err = fmt.Errorf("%w; %d of %d units were changed by earlier requests", err, len(units), len(a.Changes))
		}
		if err != nil {
			return Applied{}, err
		}
		for _, u := range applied.Units {
			units[u.Name] = u
		}
		all.Tightens = all.Tightens || applied.Tightens
		all.Revision, all.Notes = max(all.Revision, applied.Revision), append(all.Notes, applied.Notes...)
	}
	for _, change := range a.Changes {
		all.Units = append(all.Units, units[change.Name])
	}
	return all, nil
}

// DryRunApply makes all the checks of Apply, returns the same errors, and changes nothing.
func (c *Client) DryRunApply(ctx context.Context, a Apply) (DryRun, error) {
	var all DryRun
	for _, part := range a.parts(BodyMax, partBytes) {
		result, err := conditional(ctx, a, DryRunApplyCall, DryRunApplySinceCall).Do(ctx, c, part)
		if err != nil {
			return DryRun{}, err
		}
		all.Notes, all.Data = append(all.Notes, result.Notes...), append(all.Data, result.Data...)
		all.Routes = append(all.Routes, result.Routes...)
		all.Ports = append(all.Ports, result.Ports...)
		all.Kept = append(all.Kept, result.Kept...)
		if found := result.Unprotects; found != nil {
			all.Unprotects = cmp.Or(all.Unprotects, &Unprotection{})
			all.Unprotects.Losses = append(all.Unprotects.Losses, found.Losses...)
		}
	}
	return all, nil
}

// conditional chooses the call for changes that may have a revision as their condition.
func conditional[Out any](ctx context.Context, a Apply, always, ifUnchanged Call[Apply, Out]) Call[Apply, Out] {
	since, _ := ctx.Value(sinceKey{}).(apitypes.Revision)
	if since = cmp.Or(since, a.Since); since != 0 {
		return ifUnchanged.At(fmt.Sprintf("%d", since))
	}
	return always
}

// parts returns a alone if it fits into a request of wholeBytes, and otherwise splits it into
// requests of about partBytes. Changes without a file come first, because they may refer to
// a template as it was before. Changes with the same file stay together as far as they fit,
// so that the instances of a template are updated as one group.
func (a Apply) parts(wholeBytes, partBytes int) []Apply {
	total := len(a.Why) * 6
	for _, text := range a.Files {
		total += fileBytes(text)
	}
	for _, change := range a.Changes {
		total += change.bytes()
	}
	if total <= wholeBytes && len(a.Changes) <= ChangesMax || len(a.Changes) == 0 {
		return []Apply{a}
	}
	var parts []Apply
	size := 0
	for _, change := range byFile(a.Changes) {
		if len(parts) == 0 || a.startsPart(parts[len(parts)-1], change, size, wholeBytes, partBytes) {
			parts = append(parts, Apply{Files: map[unit.Hash][]byte{}, Why: a.Why, AllowUnknown: a.AllowUnknown,
				AllowStatusChange: a.AllowStatusChange, AssumeSecrets: a.AssumeSecrets})
			size = 0
		}
		part := &parts[len(parts)-1]
		part.Changes = append(part.Changes, change)
		size += change.bytes() + a.copyFiles(change.File, part.Files)
	}
	return parts
}

// startsPart reports whether a change goes into a new part, after one that has size bytes.
func (Apply) startsPart(last Apply, change Change, size, wholeBytes, partBytes int) bool {
	otherFile := last.Changes[len(last.Changes)-1].File != change.File
	return len(last.Changes) == ChangesMax || size+change.bytes() > wholeBytes || otherFile && size >= partBytes
}

// copyFiles adds a unit's text and the files beside it to a part, and returns how many bytes
// that adds.
func (a Apply) copyFiles(text unit.Hash, to map[unit.Hash][]byte) (size int) {
	if _, copied := to[text]; copied {
		return 0
	}
	for _, hash := range append(bundle.Stored(a.Files[text]), text) {
		content, sent := a.Files[hash]
		if _, copied := to[hash]; sent && !copied {
			to[hash] = content
			size += fileBytes(content)
		}
	}
	return size
}

// byFile groups changes by their file, in the order in which the files first appear.
func byFile(changes []Change) []Change {
	rank := map[unit.Hash]int{"": 0}
	for _, change := range changes {
		if _, known := rank[change.File]; !known {
			rank[change.File] = len(rank)
		}
	}
	return slices.SortedStableFunc(slices.Values(changes), func(a, b Change) int { return rank[a.File] - rank[b.File] })
}

// fileBytes is an upper bound of a file's size in a request: its hash, and its content in base64.
func fileBytes(content []byte) int { return 100 + (len(content)+2)/3*4 }

// bytes is a generous estimate of a change's size in a request.
func (c Change) bytes() int { return 200 + 2*len(c.Name) + 2*len(c.Set) + 500*len(c.Images) }
