// Package schema defines the shop's items for the ent code generator.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

// An Item is a product in the shop. It needs no token column.
type Item struct{ ent.Schema }

// Fields implements ent.Interface.
func (Item) Fields() []ent.Field { return []ent.Field{field.Int("stock")} }
