package appcmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// content is the units of a release, or those that a set has now.
type content map[unit.Name]api.ReleaseUnit

type diffResult struct {
	cli.Facts
	Set  string `json:"set"`
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	Diff string `json:"diff"` // empty: the releases are the same
}

// Diff prints how two releases differ. With fewer numbers, the newer one is the latest release,
// and the older one is the release that was in effect before it.
func Diff(ctx context.Context, p *cli.Program, client *api.Client, name string, numbers []uint64) error {
	set, err := releasesOf(ctx, client, "diff", name)
	if err != nil {
		return err
	}
	set = set.Begun()
	if len(numbers) == 0 {
		hasStayed := func(r api.Release) bool { return r.IsComplete() || r.State == api.ReleaseFailed }
		i := slices.IndexFunc(set.Releases[1:], hasStayed)
		if i < 0 {
			return cli.Failure(api.ExitFailed, "diff --set %s: no release was in effect before release %d; see clusterctl history --set %[1]s", name, set.Latest().Number)
		}
		numbers = []uint64{set.Releases[1+i].Number}
	}
	numbers = append(numbers, set.Latest().Number)[:2]
	var sides [2]content
	for i, n := range numbers {
		if sides[i], err = contentOf(ctx, client, name, n); err != nil {
			return fmt.Errorf("diff: %w", err)
		}
	}
	text, err := compare(ctx, client, sides[0], sides[1], nil)
	if err != nil {
		return fmt.Errorf("diff: %w", err)
	}
	p.Answer(diffResult{Set: name, From: numbers[0], To: numbers[1], Diff: text})
	if text == "" {
		p.Note("releases %d and %d of %s are the same", numbers[0], numbers[1], name)
		return nil
	}
	_, err = io.WriteString(p.Stdout, fmt.Sprintf("Application %s: from release %d to %d\n%s", name, numbers[0], numbers[1], text))
	return err
}

func contentOf(ctx context.Context, client *api.Client, set string, number uint64) (content, error) {
	list, err := api.ReleaseUnitsCall.At(set).At(fmt.Sprint(number)).Do(ctx, client, api.None{})
	c := content{}
	for _, u := range list.Units {
		c[u.Name] = u
	}
	return c, err
}

// compare lists the units that differ, as apply's plan does. Instances that change in the same way
// show the difference once. unstored has the texts that the cluster does not have yet.
func compare(ctx context.Context, client *api.Client, old, next content, unstored texts) (string, error) {
	var out strings.Builder
	all := maps.Clone(old)
	maps.Copy(all, next)
	shown := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		a, had := old[name]
		b, has := next[name]
		switch {
		case had && has:
		case all[name].Follows:
			continue
		case has:
			fmt.Fprintf(&out, "%-9s %s\n", deploy.Create, name)
			continue
		default:
			fmt.Fprintf(&out, "%-9s %s\n", deploy.Remove, name)
			continue
		}
		if a.File == b.File && maps.Equal(a.Secrets, b.Secrets) && len(otherImages(a, b)) == 0 {
			continue
		}
		fmt.Fprintf(&out, "%-9s %s\n", deploy.Replace, name)
		if key := fmt.Sprint(a.File, b.File, a.Secrets, b.Secrets, otherImages(a, b)); !shown[key] {
			shown[key] = true
			text, err := compareUnit(ctx, client, a, b, unstored)
			if err != nil {
				return "", fmt.Errorf("%s: %w", name, err)
			}
			if text != "" {
				fmt.Fprintln(&out, output.Indented(text))
			}
		}
	}
	return out.String(), nil
}

func compareUnit(
	ctx context.Context, client *api.Client, a, b api.ReleaseUnit, unstored texts,
) (text string, err error) {
	if a.File != b.File {
		var texts [2][]byte
		for i, h := range []unit.Hash{a.File, b.File} {
			texts[i], err = unstored.read(ctx, client, h)
			if err != nil {
				return "", err
			}
		}
		text = output.UnitDiff(ctx, client, texts[0], texts[1], nil)
	}
	for _, name := range slices.Sorted(maps.Keys(b.Secrets)) {
		if was, is := a.Secrets[name], b.Secrets[name]; was != is && was != 0 {
			text += fmt.Sprintf("secret %s: revision %d, was %d\n", name, is, was)
		}
	}
	return text + strings.Join(otherImages(a, b), ""), nil
}

// otherImages has a line for each image whose digest is known on both sides, and differs.
func otherImages(a, b api.ReleaseUnit) (lines []string) {
	for _, name := range slices.Sorted(maps.Keys(b.Images)) {
		if was, is := a.Images[name], b.Images[name]; was != is && was != "" {
			lines = append(lines, fmt.Sprintf("image %s: %s, was %s\n", name, is, was))
		}
	}
	return lines
}
