package notify

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// isAbout compares a notice with a problem's About. Older release: it stores only the words.
func isAbout(notice *registry.Notice, about string) bool {
	if notice.About != 0 {
		return notice.About == hash(about)
	}
	return strings.HasPrefix(notice.Text, line(about+" ", noticeBytesMax))
}
