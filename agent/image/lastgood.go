package image

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// PolicyInForce is [LoadPolicy] that keeps a copy of the last valid file in the directory of a
// store. While the file has a mistake, the copy applies, and [Policy.Mistake] says so. Without a
// copy, a mistake is an error: nothing tells what the file was meant to allow.
func PolicyInForce(path, storeDir string) (*Policy, error) {
	kept := LastValidPolicyFile(path, storeDir)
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
		return nil, mistake
	}
	p.Mistake = fmt.Errorf("%w; until that is corrected, the last valid version applies", mistake)
	p.MaxBytes, p.MaxAge = 0, 0 // the edit may have raised them, and a removal can't be undone
	return p.withStoredClusterRules()
}

// LastValidPolicyFile is where a store has its copy of the policy at path.
func LastValidPolicyFile(path, storeDir string) string {
	return filepath.Join(storeDir, "policy-"+DigestOf([]byte(path)).Short()+".conf")
}

// keepPolicy reports no error, because some readers may not write to the store. It removes the old
// copy first, so that a full disk leaves none that is out of date.
func keepPolicy(file string, text []byte) {
	_ = os.Remove(file)
	if len(text) > 0 {
		_ = atomicfile.WriteSync(filepath.Dir(file), file, text)
	}
}
