package apply

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// sentFiles are the texts and bundled files that came with a request.
type sentFiles map[unit.Hash][]byte

// checkBundleSize refuses a text that comes with more than is allowed, judging by what was sent.
func checkBundleSize(sent sentFiles, name unit.Name, text []byte) error {
	_, files := bundle.Cut(text)
	if len(files) > bundle.CountMax {
		return api.BadRequest("%s: %d files and directories are bundled with it; the limit is %d", name, len(files), bundle.CountMax)
	}
	total := 0
	for _, f := range files {
		size := len(sent[f.Hash])
		if total += size; size > bundle.SizeMax || total > bundle.TotalMax {
			return api.BadRequest("%s: %s: with this file the unit's bundled files are too large; one file may have %d KiB, all %d MiB: put large data into an image or a volume",
				name, f.Path, bundle.SizeMax>>10, bundle.TotalMax>>20)
		}
	}
	return nil
}

// checkBundleStored refuses a text whose files were not sent and are not in the registry.
func checkBundleStored(sent sentFiles, view registry.View, name unit.Name, text []byte) error {
	_, files := bundle.Cut(text)
	for _, f := range files {
		_, came := sent[f.Hash]
		if _, stored := view.Get(registry.FileKey(f.Hash)); f.Hash != "" && !came && !stored {
			return api.BadRequest("%s: %s, which is bundled with it, is not in the cluster store; submit the unit from the directory that has it", name, f.Path)
		}
	}
	return nil
}

// text is what a file's hash stands for; nil if it was not sent and is not known.
func (c *changeSet) text(view registry.View, h unit.Hash) []byte {
	if text, ok := c.Files[h]; ok {
		return text
	}
	return view.File(h)
}

// sameOnMachine reports whether a unit can change from one text to the other without a restart.
func (c *changeSet) sameOnMachine(view registry.View, a, b string) bool {
	return c.same.Same(unit.Hash(a), unit.Hash(b), func(h unit.Hash) []byte { return c.text(view, h) })
}

// contents returns the transactions that store the files that come with the units'
// texts. They run before the units' own transactions, so that no machine looks for a
// file that isn't there yet. A file that was sent is written even if it is already
// stored, unless the text is stored too: the engine may be about to delete files that
// no text names. A lost file is restored in this way even when its text is known.
func (c *changeSet) contents(view registry.View, opsMax int) [][]registry.Op {
	var all [][]registry.Op
	var ops []registry.Op
	size := 0
	put := map[unit.Hash]bool{}
	for _, change := range c.Changes {
		if change.File == "" || put[change.File] {
			continue
		}
		put[change.File] = true
		_, known := view.Get(registry.FileKey(change.File))
		files := bundle.Stored(c.Files[change.File])
		if !known && registry.Lookup[registry.Unit](view, registry.UnitKey(change.Name)).GetFile() == string(change.File) {
			// the text itself is lost, and its unit may need no write
			files = append(files, change.File)
			put[change.File] = false
		}
		for _, h := range files {
			content, came := c.Files[h]
			_, stored := view.Get(registry.FileKey(h))
			isSafelyStored := known && stored
			if !came || put[h] || isSafelyStored {
				continue
			}
			put[h] = true
			if len(ops) > 0 && (len(ops) == opsMax || size+len(content) > registry.BatchBytes) {
				all = append(all, ops)
				ops = nil
				size = 0
			}
			ops = append(ops, registry.Op{Key: registry.FileKey(h), Value: content})
			size += len(content)
		}
	}
	if len(ops) > 0 {
		all = append(all, ops)
	}
	return all
}
