// Package await waits until changes to units are done, shows their progress, and adds the
// journal's last lines to failures. Package deploy judges each unit.
package await
