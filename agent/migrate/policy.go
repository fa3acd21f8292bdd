package migrate

import (
	"os"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/run"
)

func (f Files) policyCopy() string { return image.LastValidPolicyFile(f.policyFile, f.store.Images()) }

// missingPolicyCopy returns the text that the last valid copy of policy.conf should have; nil if
// the store needs none from us.
//
// 0.2 accepted patterns that never match, and kept no copy. Such a file is invalid today, and
// without a copy no image would run. Leaving out an Allow= that never matched allows no further
// image, as long as another Allow= remains: a policy without any allows all images.
func (f Files) missingPolicyCopy() []byte {
	if !exists(f.store.Images()) || exists(f.policyCopy()) {
		return nil
	}
	text, err := os.ReadFile(f.policyFile)
	if err != nil {
		return nil // the readers of the policy report it
	}
	var valid []byte
	var hasValidAllow, hasInvalidAllow bool
	lineEnds := strings.NewReplacer("\r\n", "\n", "\r", "\n") // as for the policy's parser
	for line := range strings.Lines(lineEnds.Replace(string(text))) {
		key, value, _ := strings.Cut(line, "=")
		if strings.TrimSpace(key) == "Allow" {
			if _, err := run.ParseImagePattern(strings.TrimSpace(value)); err != nil {
				hasInvalidAllow = true
				line = "\n" // refusals name the numbers of lines
			} else {
				hasValidAllow = true
			}
		}
		valid = append(valid, line...)
	}
	if !hasValidAllow || !hasInvalidAllow {
		return nil
	}
	if _, err := image.ParsePolicy(f.policyFile, valid); err != nil {
		return nil
	}
	return valid
}

func (f Files) lacksPolicyCopy() bool { return f.missingPolicyCopy() != nil }

func (f Files) keepValidPolicyCopy() error {
	text := f.missingPolicyCopy()
	if text == nil { // somebody has corrected the file meanwhile
		return nil
	}
	return atomicfile.WriteSync(f.store.Images(), f.policyCopy(), text)
}
