// Package schema describes the shop's items to the generator of ent.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

// An Item has no column for a token.
type Item struct{ ent.Schema }

// Fields implements ent.Interface.
func (Item) Fields() []ent.Field { return []ent.Field{field.Int("stock")} }
