-- Describes table $1 as JSON for the Go type table. $2 is the marker schema or empty. $3 lists
-- the tables that the job writes, and $4 those of them that it writes in other transactions.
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
	SELECT types.*, typname, typnamespace, typtype, typdelim FROM types JOIN pg_type USING (oid) WHERE typtype <> 'd'
), columns AS (
	SELECT a.attnum, a.attname AS name, quote_ident(a.attname) AS quoted,
		format_type(a.atttypid, a.atttypmod) AS declared,
		format('%s.%I', base.typnamespace::regnamespace, base.typname) AS base,
		CASE WHEN leaf.typnamespace = 'pg_catalog'::regnamespace THEN leaf.typname WHEN leaf.typtype = 'e' THEN 'enum' END AS scalar,
		CASE leaf.oid WHEN 'money'::regtype THEN (19 << 16) + scale(0::money::numeric) + 4 ELSE leaf.typmod END AS typmod,
		CASE leaf.oid WHEN 'money'::regtype THEN ARRAY(SELECT (n / 10 ^ scale(0::money::numeric)::numeric)::money::text FROM unnest('{1e18,-1e18}'::numeric[]) n) END AS "moneySamples",
		leaf.typdelim AS delimiter,
		base.typnamespace::regnamespace::text AS "typeSchema", leaf.element AS "array", base.depth > 0 AS domain, a.attnotnull AS "notNull",
		a.attgenerated = '' AND (a.atthasdef OR a.attidentity <> '' OR t.typdefault IS NOT NULL) AS "hasDefault",
		a.attgenerated <> '' AS generated, a.attidentity = 'a' AS "alwaysIdentity",
		has_column_privilege(a.attrelid, a.attnum, 'INSERT') AS "canInsert",
		has_column_privilege(a.attrelid, a.attnum, 'UPDATE') AND has_column_privilege(a.attrelid, a.attnum, 'SELECT') AS "canUpdate",
		(SELECT format(' COLLATE %s.%I', collnamespace::regnamespace, collname) FROM pg_collation
			WHERE oid = a.attcollation AND NOT collisdeterministic) AS "collate",
		coalesce((
			SELECT min(s.seqrelid) FROM pg_attrdef ad
			JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = ad.oid AND d.refclassid = 'pg_class'::regclass
			JOIN pg_sequence s ON s.seqrelid = d.refobjid WHERE ad.adrelid = $1 AND ad.adnum = a.attnum
		), CASE WHEN a.attidentity <> '' THEN to_regclass(pg_get_serial_sequence($1::regclass::text, a.attname))::oid END)::int8 AS sequence
	FROM pg_attribute a
	JOIN pg_type t ON t.oid = a.atttypid
	JOIN bases base ON base.attnum = a.attnum AND NOT base.element
	JOIN (SELECT DISTINCT ON (attnum) * FROM bases ORDER BY attnum, depth DESC) leaf ON leaf.attnum = a.attnum
	WHERE a.attrelid = $1
), constraints AS (
	SELECT * FROM pg_constraint WHERE conrelid IN (TABLE family) OR confrelid = $1
), indexes AS (
	SELECT indisprimary AND indrelid = $1 AS "primary", indimmediate AND NOT indisexclusion AS arbiter,
		indrelid = $1 AND indisunique AND (indisvalid OR indisprimary) AND indexprs IS NULL AND indpred IS NULL AS plain, parts.*
	FROM pg_index, LATERAL (
		SELECT array_agg(attname ORDER BY position) AS columns, array_agg((
			SELECT format('OPERATOR(%s.%s)', oprnamespace::regnamespace, oprname) FROM pg_amop JOIN pg_operator p ON p.oid = amopopr
			WHERE amopfamily = opcfamily AND amoplefttype = opcintype ORDER BY oprname <> '=', amopstrategy <> 3 LIMIT 1
		) ORDER BY position) AS equals
		FROM unnest(indkey::int2[], indclass::oid[]) WITH ORDINALITY k(attnum, class, position)
		JOIN pg_opclass o ON o.oid = k.class JOIN pg_attribute a ON a.attrelid = indrelid AND a.attnum = k.attnum
	) parts
	WHERE indrelid IN (TABLE family) AND (indisunique OR indisexclusion)
		AND (indrelid = $1 OR NOT EXISTS (SELECT FROM pg_inherits WHERE inhrelid = indexrelid))
), root(oid) AS (
	SELECT coalesce(pg_partition_root($1)::oid, $1)
), links AS (
	SELECT conname, confrelid, confkey, confdeltype IN ('c', 'n', 'd') AS cascades,
		coalesce(pg_partition_root(conrelid)::oid, conrelid) AS child, coalesce(pg_partition_root(confrelid)::oid, confrelid) AS parent
	FROM pg_constraint WHERE contype = 'f'
), ancestors(oid) AS (
	SELECT parent FROM links WHERE child = (TABLE root)
	UNION
	SELECT parent FROM links, ancestors WHERE child = ancestors.oid
), cascades(oid) AS (
	SELECT child FROM links WHERE parent = (TABLE root) AND links.cascades
	UNION
	SELECT child FROM links, cascades WHERE parent = cascades.oid AND links.cascades
), written AS (
	SELECT coalesce(pg_partition_root(to_regclass(name)), to_regclass(name))::oid AS oid, name = ANY ($4::text[]) AS apart
	FROM unnest($3::text[]) name
	WHERE name NOT LIKE '%"."%' OR has_schema_privilege(to_regnamespace(split_part(name, '"."', 1) || '"'), 'USAGE')
), foreign_keys AS (
	SELECT DISTINCT conname AS name, child::int8, parent::int8, ARRAY[child, parent] <@ ARRAY(SELECT oid FROM written) AS "inJob",
		ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = confrelid AND attnum = ANY (confkey)) AS referenced
	FROM links WHERE (TABLE root) IN (child, parent)
), triggers AS (
	SELECT tgtype FROM pg_trigger WHERE tgrelid IN (TABLE family) AND NOT tgisinternal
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
	'constrained', EXISTS (SELECT FROM constraints WHERE contype NOT IN ('p', 'u', 'n'))
		OR EXISTS (SELECT FROM pg_index WHERE indrelid IN (TABLE family) AND indexprs IS NOT NULL)
		OR EXISTS (SELECT FROM columns WHERE generated) OR getdatabaseencoding() <> 'UTF8',
	'triggers', EXISTS (TABLE triggers),
	'afterTriggers', EXISTS (SELECT FROM triggers WHERE tgtype & 3 = 1),
	'beforeInsert', EXISTS (SELECT FROM triggers WHERE tgtype & 7 = 7),
	'rules', EXISTS (SELECT FROM pg_rewrite WHERE ev_class = $1 AND ev_type IN ('2', '3')),
	'rowSecurity', row_security_active(c.oid),
	'indexes', (SELECT json_agg(indexes) FROM indexes),
	'foreignKeys', (SELECT json_agg(foreign_keys) FROM foreign_keys),
	'root', (TABLE root)::int8,
	'depth', (SELECT count(*) FROM (TABLE ancestors UNION TABLE root) a),
	'cyclic', (TABLE root) IN (TABLE ancestors),
	'cascades', EXISTS (TABLE cascades),
	'cascadesToTriggers', EXISTS (SELECT FROM pg_trigger WHERE tgrelid IN (TABLE cascades) AND NOT tgisinternal),
	'cascadesApart', (SELECT string_agg(DISTINCT oid::regclass::text, ', ') FROM cascades JOIN written USING (oid) WHERE apart AND oid <> (TABLE root)),
	'unlogged', c.relpersistence <> 'p',
	'readOnly', current_setting('transaction_read_only')::bool,
	'canInsert', has_any_column_privilege(c.oid, 'INSERT'),
	'canUpdate', EXISTS (SELECT FROM columns WHERE "canUpdate"),
	'canDelete', has_table_privilege(c.oid, 'DELETE'),
	'markerSchema', own.name,
	'canCreate', has_schema_privilege(to_regnamespace(own.name), 'CREATE'),
	'hasMarkers', to_regclass(own.name || '.weir_markers') IS NOT NULL AND to_regclass(own.name || '.weir_refusals') IS NOT NULL
)
FROM pg_class c, coalesce(quote_ident(nullif($2::text, '')), c.relnamespace::regnamespace::text) own(name)
WHERE c.oid = $1
