package image

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/kvfile"
	"github.com/clusterd/clusterd/registry/atomicfile"
)

// PolicyInForce is [LoadPolicy] that keeps a copy of the last valid file in the directory of a
// store. While the file has a mistake, the copy applies, and [Policy.Mistake] says so. Without a
// copy, a mistake is an error: nothing tells what the file was meant to allow. Only an invalid
// Allow= beside a valid one is skipped, which allows no further image.
func PolicyInForce(path, storeDir string) (*Policy, error) {
	kept := filepath.Join(storeDir, "policy-"+DigestOf([]byte(path)).Short()+".conf")
	last, _ := os.ReadFile(kept) // one that can't be read is none
	p, mistake := loadOwnPolicy(path)
	if mistake == nil {
		if !bytes.Equal(last, p.text) {
			keepPolicy(kept, p.text)
		}
		return p.withStoredClusterRules()
	}
	p, err := ParsePolicy(kept, last)
	if err != nil || len(last) == 0 {
		return withoutInvalidAllows(path, mistake)
	}
	p.Mistake = fmt.Errorf("%w; until that is corrected, the last valid version applies", mistake)
	p.MaxBytes, p.MaxAge = 0, 0 // the edit may have raised them, and a removal can't be undone
	return p.withStoredClusterRules()
}

// withoutInvalidAllows returns the mistake, unless the file is valid without those lines.
// Older release: 0.2 accepted patterns that never match, and kept no copy of the file.
func withoutInvalidAllows(path string, mistake error) (*Policy, error) {
	text, err := kvfile.ReadFile(path)
	if err != nil {
		return nil, mistake
	}
	p, err := parsePolicy(path, text, func(p *Policy, key, value string, line int) error {
		if err := p.set(key, value, line); key != "Allow" {
			return err
		}
		return nil
	})
	if err != nil || len(p.allow) == 0 { // a policy without Allow= allows all images
		return nil, mistake
	}
	p.Mistake = fmt.Errorf("%w; until that is corrected, the line allows nothing", mistake)
	return p.withStoredClusterRules()
}

// keepPolicy reports no error, because some readers may not write to the store. It removes the old
// copy first, so that a full disk leaves none that is out of date.
func keepPolicy(file string, text []byte) {
	_ = os.Remove(file)
	if len(text) > 0 {
		_ = atomicfile.WriteSync(filepath.Dir(file), file, text)
	}
}
