// Package overviews answers the calls of package overview.
package overviews
