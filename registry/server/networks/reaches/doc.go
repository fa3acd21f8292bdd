// Package reaches serves the calls of package reach.
package reaches
