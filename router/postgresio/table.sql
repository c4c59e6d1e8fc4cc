-- Describes table $1 as JSON for the Go type table. $2 is the marker schema or empty, and $3 lists
-- the tables that the job writes.
WITH RECURSIVE family(oid) AS (
	SELECT $1::oid
	UNION
	SELECT inhrelid FROM pg_inherits, family WHERE inhparent = family.oid
), types(attnum, depth, oid, typmod, element) AS (
	-- Follows each column's type through domains and one array.
	SELECT attnum, 0, atttypid, atttypmod, false FROM pg_attribute WHERE attrelid = $1 AND attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT attnum, depth + 1, CASE t.typtype WHEN 'd' THEN t.typbasetype ELSE t.typelem END,
		greatest(typmod, t.typtypmod), element OR t.typtype <> 'd'
	FROM types JOIN pg_type t USING (oid)
	WHERE t.typtype = 'd' OR t.typinput = 'array_in'::regproc AND NOT element
), bases AS (
	SELECT types.*, typname, typnamespace, typtype FROM types JOIN pg_type USING (oid) WHERE typtype <> 'd'
), columns AS (
	SELECT a.attnum, a.attname AS name, quote_ident(a.attname) AS quoted,
		format_type(a.atttypid, a.atttypmod) AS declared,
		format('%s.%I', base.typnamespace::regnamespace, base.typname) AS base,
		CASE WHEN leaf.typnamespace = 'pg_catalog'::regnamespace THEN leaf.typname WHEN leaf.typtype = 'e' THEN 'enum' END AS scalar,
		leaf.typmod, leaf.element AS "array", base.depth > 0 AS domain, a.attnotnull AS "notNull",
		a.attgenerated = '' AND (a.atthasdef OR a.attidentity <> '' OR t.typdefault IS NOT NULL) AS "hasDefault",
		a.attgenerated <> '' AS generated, a.attidentity = 'a' AS "alwaysIdentity",
		has_column_privilege(a.attrelid, a.attnum, 'INSERT') AS "canInsert",
		(SELECT format(' COLLATE %s.%I', collnamespace::regnamespace, collname) FROM pg_collation
			WHERE oid = a.attcollation AND NOT collisdeterministic) AS "collate",
		key.position AS "keyPosition", key.equals
	FROM pg_attribute a
	JOIN pg_type t ON t.oid = a.atttypid
	JOIN bases base ON base.attnum = a.attnum AND NOT base.element
	JOIN (SELECT DISTINCT ON (attnum) * FROM bases ORDER BY attnum, depth DESC) leaf ON leaf.attnum = a.attnum
	LEFT JOIN (
		SELECT k.attnum, k.position, format('OPERATOR(%s.=)', o.opcnamespace::regnamespace) AS equals
		FROM pg_index i, unnest(i.indkey::int2[], i.indclass::oid[]) WITH ORDINALITY k(attnum, class, position), pg_opclass o
		WHERE i.indrelid = $1 AND i.indisprimary AND o.oid = k.class
	) key ON key.attnum = a.attnum
	WHERE a.attrelid = $1
), constraints AS (
	SELECT * FROM pg_constraint WHERE conrelid IN (TABLE family) OR confrelid = $1
), cascades(oid) AS (
	SELECT conrelid FROM pg_constraint WHERE confrelid = $1 AND confdeltype IN ('c', 'n', 'd')
	UNION
	SELECT conrelid FROM pg_constraint, cascades WHERE confrelid = cascades.oid AND confdeltype IN ('c', 'n', 'd')
), written AS (
	SELECT to_regclass(name)::oid FROM unnest($3::text[]) name
	WHERE name NOT LIKE '%"."%' OR has_schema_privilege(to_regnamespace(split_part(name, '"."', 1) || '"'), 'USAGE')
)
SELECT json_build_object(
	'name', format('%s.%I', c.relnamespace::regnamespace, c.relname),
	'kind', c.relkind,
	'role', quote_ident(current_user),
	'columns', (SELECT json_agg(columns ORDER BY attnum) FROM columns),
	'constraints', (SELECT json_object_agg(conname, (
		SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = conrelid AND attnum = ANY (conkey)
	)) FROM constraints WHERE conrelid IN (TABLE family)),
	'checks', EXISTS (SELECT FROM constraints WHERE contype = 'c'),
	'constrained', EXISTS (SELECT FROM constraints WHERE contype NOT IN ('p', 'n'))
		OR EXISTS (SELECT FROM pg_index WHERE indrelid IN (TABLE family) AND NOT indisprimary AND (indisunique OR indexprs IS NOT NULL))
		OR EXISTS (SELECT FROM columns WHERE generated) OR getdatabaseencoding() <> 'UTF8',
	'triggers', EXISTS (SELECT FROM pg_trigger WHERE tgrelid IN (TABLE family) AND NOT tgisinternal),
	'rules', EXISTS (SELECT FROM pg_rewrite WHERE ev_class = $1 AND ev_type IN ('2', '3')),
	'rowSecurity', row_security_active(c.oid),
	'deferrableKey', EXISTS (SELECT FROM constraints WHERE contype = 'p' AND condeferrable),
	'linked', EXISTS (SELECT FROM constraints WHERE conrelid IN (TABLE written) AND confrelid IN (TABLE written)),
	'cascades', EXISTS (TABLE cascades EXCEPT TABLE family),
	'cascadesToSelf', $1 IN (TABLE cascades),
	'cascadesTo', (SELECT string_agg(oid::regclass::text, ', ') FROM cascades WHERE oid <> $1 AND oid IN (TABLE written)),
	'unlogged', c.relpersistence <> 'p',
	'readOnly', current_setting('transaction_read_only')::bool,
	'canInsert', has_any_column_privilege(c.oid, 'INSERT'),
	'canDelete', has_table_privilege(c.oid, 'DELETE'),
	'markerSchema', own.name,
	'canCreate', has_schema_privilege(to_regnamespace(own.name), 'CREATE'),
	'hasMarkers', to_regclass(own.name || '.weir_markers') IS NOT NULL AND to_regclass(own.name || '.weir_refusals') IS NOT NULL
)
FROM pg_class c, coalesce(quote_ident(nullif($2::text, '')), c.relnamespace::regnamespace::text) own(name)
WHERE c.oid = $1
