package unitcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// keptTexts asks the cluster which protections units keep in a rollback, once for instances that are alike.
type keptTexts struct {
	client *api.Client
	known  map[string][]api.KeptProtection
	byUnit map[unit.Name][]byte // the texts that showRollback has found
}

func newKeptTexts(client *api.Client) keptTexts {
	return keptTexts{client, map[string][]api.KeptProtection{}, map[unit.Name][]byte{}}
}

// inEffect returns a rollback's request as the cluster will carry it out, for the report.
func (k keptTexts) inEffect(request api.Apply) api.Apply {
	request.Changes = slices.Clone(request.Changes)
	request.Files = map[unit.Hash][]byte{}
	for i, change := range request.Changes {
		if text, keeps := k.byUnit[change.Name]; keeps {
			request.Changes[i].File = unit.HashOf(text)
			request.Files[unit.HashOf(text)] = text
		}
	}
	return request
}

// of returns the version that a unit would really get for an earlier one, and what it keeps.
func (k keptTexts) of(ctx context.Context, present, to versionOf) (versionOf, []api.KeptProtection) {
	pair := fmt.Sprint(present.Hash, to.Hash, to.Secrets)
	differs := present.Hash != to.Hash || !maps.Equal(present.Secrets, to.Secrets)
	if _, isKnown := k.known[pair]; !isKnown && differs {
		// The rollback itself reports a refusal.
		checked, _ := k.client.DryRunApply(ctx, api.Apply{Changes: []api.Change{backTo(to)}})
		k.known[pair] = checked.Kept
	}
	kept := k.known[pair]
	if len(kept) > 0 {
		to.Hash = unit.HashOf(kept[0].File)
		to.Secrets = maps.Clone(to.Secrets)
		maps.Copy(to.Secrets, kept[0].Secrets)
	}
	return to, kept
}

// previous is previousVersion. After a rollback that has kept protections, the unit's text is not that
// of the version that it went back to, so a second rollback has to pass over that version.
func (k keptTexts) previous(ctx context.Context, name unit.Name, h api.History) (api.UnitVersion, bool) {
	to, found := previousVersion(h)
	if !found || !h.Versions[1].Rejected {
		return to, found
	}
	present := versionOf{unit: name, UnitVersion: h.Versions[0]}
	result, _ := k.of(ctx, present, versionOf{unit: name, UnitVersion: to})
	if !sameVersion(result.UnitVersion, present.UnitVersion) {
		return to, true
	}
	h.Versions = slices.DeleteFunc(slices.Clone(h.Versions), func(v api.UnitVersion) bool { return v.Number == to.Number })
	return k.previous(ctx, name, h)
}

// compareKept is compareVersions for a version whose text may not be stored yet.
func compareKept(
	ctx context.Context, client *api.Client, present, to versionOf, kept []api.KeptProtection,
) (string, error) {
	if len(kept) == 0 {
		return compareVersions(ctx, client, present, to)
	}
	old, err := client.File(ctx, present.Hash)
	if err != nil {
		return "", fmt.Errorf("%s: %w", present.label(), err)
	}
	to.Hash = present.Hash
	others, err := compareVersions(ctx, client, present, to)
	return output.UnitDiff(ctx, client, old, kept[0].File, nil) + others, err
}

func backTo(v versionOf) api.Change {
	return api.Change{Name: v.unit, Existing: true, Version: v.Number, Replace: true}
}

// showRollback prints what a unit gets back, and reports whether that changes it. shown has the
// differences that were printed already.
func (k keptTexts) showRollback(
	ctx context.Context, p *cli.Program, present, to versionOf, shown map[string]bool,
) (bool, error) {
	result, kept := k.of(ctx, present, to)
	if len(kept) > 0 && sameVersion(result.UnitVersion, present.UnitVersion) {
		fmt.Fprintf(p.Stdout, "Unit %s is as in version %d already%s\n", to.unit, to.Number, appcmd.ExceptProtections)
		fmt.Fprint(p.Stdout, p.ProtectionLines(api.DryRun{Kept: kept}))
		return false, nil
	}
	if len(kept) > 0 {
		k.byUnit[to.unit] = kept[0].File
	}
	text, err := compareKept(ctx, k.client, present, result, kept)
	if err != nil {
		return false, fmt.Errorf("rollback: %w", err)
	}
	fmt.Fprintf(p.Stdout, "Unit %s: back to version %s\n", to.unit, describeVersion(ctx, to.UnitVersion))
	if key := fmt.Sprint(present.Hash, to.Hash, to.Images, to.Secrets); !shown[key] && text != "" {
		shown[key] = true
		fmt.Fprint(p.Stdout, p.ProtectionLines(api.DryRun{Kept: kept}))
		fmt.Fprintln(p.Stdout, output.Indented(text))
	}
	return true, nil
}
