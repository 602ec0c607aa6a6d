# Made from kv.proto by clients/python/generate. Do not edit.
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

_POOL = DescriptorPool()
_POOL.AddSerializedFile(
    b'\n\x13driftkv/v1/kv.proto\x12\ndriftkv.v1"\r\n\x0bRingRequest'
    b'"\xb8\x02\n\tRingReply\x12\x18\n\x07version\x18\x01 \x01(\x04R\x07version\x12\x1d\n\nclus'
    b'ter_id\x18\x02 \x01(\x0cR\tclusterId\x12\x1e\n\npartitions\x18\x03 \x01(\rR\npar'
    b'titions\x12-\n\x12replication_factor\x18\x04 \x01(\rR\x11replication'
    b'Factor\x12*\n\x05nodes\x18\x05 \x03(\x0b2\x14.driftkv.v1.RingNodeR\x05nod'
    b'es\x12\x16\n\x06owners\x18\x06 \x03(\rR\x06owners\x12\x16\n\x06leader\x18\x07 \x01(\tR\x06lead'
    b'er\x12\x1f\n\x0banswered_by\x18\x08 \x01(\tR\nansweredBy\x12&\n\x0flast_writ'
    b'e_wins\x18\t \x03(\tR\rlastWriteWins"L\n\x08RingNode\x12\x12\n\x04name\x18'
    b'\x01 \x01(\tR\x04name\x12\x12\n\x04zone\x18\x02 \x01(\tR\x04zone\x12\x18\n\x07address\x18\x03 \x01(\t'
    b'R\x07address"\xad\x02\n\x0bListRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucke'
    b't\x12\x1f\n\x0ball_buckets\x18\x02 \x01(\x08R\nallBuckets\x12\x1d\n\npage_token'
    b'\x18\x03 \x01(\x0cR\tpageToken\x12\x14\n\x05limit\x18\x04 \x01(\rR\x05limit\x12\x1f\n\x0bwith_'
    b'values\x18\x05 \x01(\x08R\nwithValues\x12\x0c\n\x01r\x18\x06 \x01(\rR\x01r\x12$\n\x0ethis_n'
    b'ode_only\x18\x07 \x01(\x08R\x0cthisNodeOnly\x12\x16\n\x06prefix\x18\x08 \x01(\x0cR\x06pr'
    b'efix\x12&\n\x0freply_bytes_max\x18\t \x01(\rR\rreplyBytesMax\x12\x1b\n\t'
    b'with_maps\x18\n \x01(\x08R\x08withMaps"^\n\tListReply\x12)\n\x04keys\x18\x01'
    b' \x03(\x0b2\x15.driftkv.v1.ListedKeyR\x04keys\x12&\n\x0fnext_page_t'
    b'oken\x18\x02 \x01(\x0cR\rnextPageToken"\xb5\x01\n\tListedKey\x12\x16\n\x06bucke'
    b't\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x16\n\x06values\x18\x03 \x03('
    b'\x0cR\x06values\x12"\n\rexpires_at_ms\x18\x04 \x03(\x04R\x0bexpiresAtMs\x12\x15\n'
    b'\x06is_map\x18\x05 \x01(\x08R\x05isMap\x12+\n\x07entries\x18\x06 \x03(\x0b2\x11.driftkv.'
    b'v1.EntryR\x07entries"D\n\x07Options\x12\x0c\n\x01r\x18\x01 \x01(\rR\x01r\x12\x0c\n\x01w\x18'
    b'\x02 \x01(\rR\x01w\x12\x1d\n\ntimeout_ms\x18\x03 \x01(\rR\ttimeoutMs"\xd5\x01\n\nGetR'
    b'equest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key'
    b'\x12(\n\x04mode\x18\x03 \x01(\x0e2\x14.driftkv.v1.ReadModeR\x04mode\x12-\n\x07op'
    b'tions\x18\x04 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07options\x12&\n\x0frep'
    b'ly_bytes_max\x18\x05 \x01(\rR\rreplyBytesMax\x12\x1c\n\nmax_age_ms\x18'
    b'\x06 \x01(\rR\x08maxAgeMs"b\n\x07Sibling\x12\x14\n\x05value\x18\x01 \x01(\x0cR\x05value'
    b'\x12\x1d\n\nrequest_id\x18\x02 \x01(\x0cR\trequestId\x12"\n\rexpires_at_ms'
    b'\x18\x03 \x01(\x04R\x0bexpiresAtMs"\xea\x01\n\x08GetReply\x12/\n\x08siblings\x18\x01 \x03'
    b'(\x0b2\x13.driftkv.v1.SiblingR\x08siblings\x12\x18\n\x07context\x18\x02 \x01'
    b'(\x0cR\x07context\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.driftkv.v1.Achie'
    b'vedR\x08achieved\x12$\n\x02by\x18\x04 \x01(\x0b2\x14.driftkv.v1.AnswererR'
    b'\x02by\x12%\n\x0elayout_version\x18\x05 \x01(\x04R\rlayoutVersion\x12\x14\n\x05no'
    b'des\x18\x06 \x03(\x06R\x05nodes"\x93\x01\n\x08Answerer\x12\x12\n\x04node\x18\x01 \x01(\tR\x04nod'
    b'e\x12\x12\n\x04term\x18\x02 \x01(\x04R\x04term\x12\x1b\n\tis_leader\x18\x03 \x01(\x08R\x08isLead'
    b'er\x12\x1b\n\tis_unsafe\x18\x04 \x01(\x08R\x08isUnsafe\x12\x1a\n\x06age_ms\x18\x05 \x01(\x04H'
    b'\x00R\x05ageMs\x88\x01\x01B\t\n\x07_age_ms"\x92\x01\n\x08Achieved\x12\x1c\n\tprimaries'
    b'\x18\x01 \x01(\rR\tprimaries\x12\x1c\n\tfallbacks\x18\x02 \x01(\rR\tfallbacks\x12'
    b'\x16\n\x06strict\x18\x03 \x01(\x08R\x06strict\x12\x1a\n\x08replicas\x18\x04 \x01(\rR\x08repli'
    b'cas\x12\x16\n\x06needed\x18\x05 \x01(\rR\x06needed"\xbf\x02\n\nPutRequest\x12\x16\n\x06bu'
    b'cket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x14\n\x05value\x18\x03 '
    b'\x01(\x0cR\x05value\x12\x18\n\x07context\x18\x04 \x01(\x0cR\x07context\x12*\n\x06intent\x18\x05'
    b' \x01(\x0e2\x12.driftkv.v1.IntentR\x06intent\x12\x1d\n\nrequest_id\x18\x06'
    b' \x01(\x0cR\trequestId\x12\x19\n\x08is_retry\x18\x07 \x01(\x08R\x07isRetry\x12-\n\x07op'
    b'tions\x18\x08 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07options\x12\x1a\n\x06ttl'
    b'_ms\x18\t \x01(\x04H\x00R\x05ttlMs\x88\x01\x01\x12\x1b\n\tis_import\x18\n \x01(\x08R\x08isImpo'
    b'rtB\t\n\x07_ttl_ms"\xe8\x01\n\rDeleteRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR'
    b'\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x18\n\x07context\x18\x03 \x01(\x0cR\x07cont'
    b'ext\x12*\n\x06intent\x18\x04 \x01(\x0e2\x12.driftkv.v1.IntentR\x06intent\x12'
    b'\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12\x19\n\x08is_retry\x18\x06 \x01(\x08'
    b'R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b2\x13.driftkv.v1.OptionsR'
    b'\x07options"\x95\x02\n\x08PutReply\x12\x18\n\x07context\x18\x01 \x01(\x0cR\x07context\x12'
    b'\x1a\n\x08siblings\x18\x02 \x01(\rR\x08siblings\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.'
    b'driftkv.v1.AchievedR\x08achieved\x12\x1f\n\x0bwas_applied\x18\x04 \x01'
    b'(\x08R\nwasApplied\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12$\n'
    b'\x02by\x18\x06 \x01(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12%\n\x0elayout_ve'
    b'rsion\x18\x07 \x01(\x04R\rlayoutVersion\x12\x14\n\x05nodes\x18\x08 \x03(\x06R\x05nodes'
    b'"\x8d\x02\n\rUpdateRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03ke'
    b'y\x18\x02 \x01(\x0cR\x03key\x12,\n\x07changes\x18\x03 \x03(\x0b2\x12.driftkv.v1.Chang'
    b'eR\x07changes\x12\x14\n\x05clear\x18\x04 \x01(\x08R\x05clear\x12\x1d\n\nrequest_id\x18\x05'
    b' \x01(\x0cR\trequestId\x12\x19\n\x08is_retry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07op'
    b'tions\x18\x07 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07options\x12\x1a\n\x06ttl'
    b'_ms\x18\x08 \x01(\x04H\x00R\x05ttlMs\x88\x01\x01B\t\n\x07_ttl_ms"\x9a\x01\n\x06Change\x12\x12\n\x04n'
    b'ame\x18\x01 \x01(\x0cR\x04name\x12\x12\n\x03put\x18\x02 \x01(\x0cH\x00R\x03put\x12\x12\n\x03add\x18\x03 \x01(\x12'
    b'H\x00R\x03add\x12\x18\n\x06remove\x18\x04 \x01(\x08H\x00R\x06remove\x122\n\x08imported\x18\x05 '
    b'\x01(\x0b2\x14.driftkv.v1.ImportedH\x00R\x08importedB\x06\n\x04what"b\n'
    b'\x08Imported\x12\x16\n\x05value\x18\x01 \x01(\x0cH\x00R\x05value\x12\x16\n\x05count\x18\x02 \x01(\x12'
    b'H\x00R\x05count\x12\x1e\n\noverwrites\x18\x03 \x01(\x08R\noverwritesB\x06\n\x04wha'
    b't"w\n\x05Entry\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name\x12\x16\n\x05value\x18\x02 \x01(\x0cH\x00R'
    b'\x05value\x12\x16\n\x05count\x18\x03 \x01(\x12H\x00R\x05count\x12"\n\rexpires_at_ms\x18'
    b'\x04 \x01(\x04R\x0bexpiresAtMsB\x06\n\x04what"\x8c\x02\n\x08MapReply\x12+\n\x07entri'
    b'es\x18\x01 \x03(\x0b2\x11.driftkv.v1.EntryR\x07entries\x120\n\x08achieved'
    b'\x18\x02 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08achieved\x12$\n\x02by\x18\x03 \x01'
    b'(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12\x1f\n\x0bwas_applied\x18\x04 \x01('
    b'\x08R\nwasApplied\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12%\n\x0e'
    b'layout_version\x18\x06 \x01(\x04R\rlayoutVersion\x12\x14\n\x05nodes\x18\x07 \x03'
    b'(\x06R\x05nodes"\xd8\x02\n\x0eSessionRequest\x12\x0e\n\x02id\x18\x01 \x01(\x04R\x02id\x12*\n\x03'
    b'get\x18\x02 \x01(\x0b2\x16.driftkv.v1.GetRequestH\x00R\x03get\x12*\n\x03put\x18'
    b'\x03 \x01(\x0b2\x16.driftkv.v1.PutRequestH\x00R\x03put\x123\n\x06delete\x18\x04'
    b' \x01(\x0b2\x19.driftkv.v1.DeleteRequestH\x00R\x06delete\x123\n\x06upd'
    b'ate\x18\x07 \x01(\x0b2\x19.driftkv.v1.UpdateRequestH\x00R\x06update\x121'
    b'\n\x07get_map\x18\x08 \x01(\x0b2\x16.driftkv.v1.GetRequestH\x00R\x06getMa'
    b'p\x12 \n\x0btraceparent\x18\x05 \x01(\tR\x0btraceparent\x12\x14\n\x05token\x18\x06 \x01'
    b'(\tR\x05tokenB\t\n\x07request"\xd0\x01\n\x0cSessionReply\x12\x0e\n\x02id\x18\x01 \x01('
    b'\x04R\x02id\x12(\n\x03get\x18\x02 \x01(\x0b2\x14.driftkv.v1.GetReplyH\x00R\x03get\x12'
    b'(\n\x03put\x18\x03 \x01(\x0b2\x14.driftkv.v1.PutReplyH\x00R\x03put\x12)\n\x05err'
    b'or\x18\x04 \x01(\x0b2\x11.driftkv.v1.ErrorH\x00R\x05error\x12(\n\x03map\x18\x05 \x01('
    b'\x0b2\x14.driftkv.v1.MapReplyH\x00R\x03mapB\x07\n\x05reply"\xd7\x01\n\x05Erro'
    b'r\x12)\n\x04code\x18\x01 \x01(\x0e2\x15.driftkv.v1.ErrorCodeR\x04code\x12\x18\n\x07'
    b'message\x18\x02 \x01(\tR\x07message\x12\x16\n\x06needed\x18\x03 \x01(\rR\x06needed\x12\x10'
    b'\n\x03got\x18\x04 \x01(\rR\x03got\x12#\n\rmaybe_applied\x18\x05 \x01(\x08R\x0cmaybeAp'
    b'plied\x12\x1c\n\tprimaries\x18\x06 \x01(\rR\tprimaries\x12\x1c\n\tfallbacks'
    b'\x18\x07 \x01(\rR\tfallbacks*W\n\x08ReadMode\x12\x16\n\x12READ_MODE_EVENT'
    b'UAL\x10\x00\x12\x17\n\x13READ_MODE_MONOTONIC\x10\x01\x12\x1a\n\x16READ_MODE_LINE'
    b'ARIZABLE\x10\x02*k\n\x06Intent\x12\x17\n\x13INTENT_WITH_CONTEXT\x10\x00\x12\x16\n'
    b'\x12INTENT_ADD_SIBLING\x10\x01\x12\x16\n\x12INTENT_CREATE_ONLY\x10\x02\x12\x18\n'
    b'\x14INTENT_OVERWRITE_ALL\x10\x03*\xc6\x04\n\tErrorCode\x12\x1a\n\x16ERROR_C'
    b'ODE_UNSPECIFIED\x10\x00\x12!\n\x1dERROR_CODE_QUORUM_NOT_REACH'
    b'ED\x10\x01\x12 \n\x1cERROR_CODE_DEADLINE_EXCEEDED\x10\x02\x12\x19\n\x15ERROR_'
    b'CODE_OVERLOADED\x10\x03\x12\x1f\n\x1bERROR_CODE_INVALID_ARGUMENT'
    b'\x10\x04\x12\x18\n\x14ERROR_CODE_TOO_LARGE\x10\x05\x12\x1a\n\x16ERROR_CODE_BAD_C'
    b'ONTEXT\x10\x06\x12 \n\x1cERROR_CODE_TOO_MANY_SIBLINGS\x10\x07\x12\x1d\n\x19ER'
    b'ROR_CODE_ALREADY_EXISTS\x10\x08\x12\x18\n\x14ERROR_CODE_NOT_READ'
    b'Y\x10\t\x12\x1e\n\x1aERROR_CODE_NOT_RESPONSIBLE\x10\n\x12\x1c\n\x18ERROR_COD'
    b'E_SHUTTING_DOWN\x10\x0b\x12\x18\n\x14ERROR_CODE_DISK_FULL\x10\x0c\x12\x1e\n\x1aE'
    b'RROR_CODE_REPLY_TOO_LARGE\x10\r\x12 \n\x1cERROR_CODE_REQUES'
    b'T_ID_REUSED\x10\x0e\x12\x17\n\x13ERROR_CODE_CONFLICT\x10\x0f\x12\x16\n\x12ERROR_'
    b'CODE_TOO_OLD\x10\x10\x12\x1e\n\x1aERROR_CODE_UNAUTHENTICATED\x10\x11\x12 '
    b'\n\x1cERROR_CODE_PERMISSION_DENIED\x10\x122\xd4\x03\n\x02Kv\x123\n\x03Get\x12\x16'
    b'.driftkv.v1.GetRequest\x1a\x14.driftkv.v1.GetReply\x123\n\x03'
    b'Put\x12\x16.driftkv.v1.PutRequest\x1a\x14.driftkv.v1.PutRepl'
    b'y\x129\n\x06Delete\x12\x19.driftkv.v1.DeleteRequest\x1a\x14.driftkv'
    b'.v1.PutReply\x12C\n\x07Session\x12\x1a.driftkv.v1.SessionRequ'
    b'est\x1a\x18.driftkv.v1.SessionReply(\x010\x01\x126\n\x04List\x12\x17.drif'
    b'tkv.v1.ListRequest\x1a\x15.driftkv.v1.ListReply\x129\n\x06Upd'
    b'ate\x12\x19.driftkv.v1.UpdateRequest\x1a\x14.driftkv.v1.MapR'
    b'eply\x126\n\x06GetMap\x12\x16.driftkv.v1.GetRequest\x1a\x14.driftkv'
    b'.v1.MapReply\x129\n\x07GetRing\x12\x17.driftkv.v1.RingRequest'
    b'\x1a\x15.driftkv.v1.RingReplyB\x1eZ\x1cdriftkv.io/driftkv/dr'
    b'iftkvv1b\x06proto3'
)
DESCRIPTOR = _POOL.FindFileByName('driftkv/v1/kv.proto')

READ_MODE_EVENTUAL = 0
READ_MODE_MONOTONIC = 1
READ_MODE_LINEARIZABLE = 2
INTENT_WITH_CONTEXT = 0
INTENT_ADD_SIBLING = 1
INTENT_CREATE_ONLY = 2
INTENT_OVERWRITE_ALL = 3
ERROR_CODE_UNSPECIFIED = 0
ERROR_CODE_QUORUM_NOT_REACHED = 1
ERROR_CODE_DEADLINE_EXCEEDED = 2
ERROR_CODE_OVERLOADED = 3
ERROR_CODE_INVALID_ARGUMENT = 4
ERROR_CODE_TOO_LARGE = 5
ERROR_CODE_BAD_CONTEXT = 6
ERROR_CODE_TOO_MANY_SIBLINGS = 7
ERROR_CODE_ALREADY_EXISTS = 8
ERROR_CODE_NOT_READY = 9
ERROR_CODE_NOT_RESPONSIBLE = 10
ERROR_CODE_SHUTTING_DOWN = 11
ERROR_CODE_DISK_FULL = 12
ERROR_CODE_REPLY_TOO_LARGE = 13
ERROR_CODE_REQUEST_ID_REUSED = 14
ERROR_CODE_CONFLICT = 15
ERROR_CODE_TOO_OLD = 16
ERROR_CODE_UNAUTHENTICATED = 17
ERROR_CODE_PERMISSION_DENIED = 18

RingRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['RingRequest'])
RingReply = GetMessageClass(DESCRIPTOR.message_types_by_name['RingReply'])
RingNode = GetMessageClass(DESCRIPTOR.message_types_by_name['RingNode'])
ListRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['ListRequest'])
ListReply = GetMessageClass(DESCRIPTOR.message_types_by_name['ListReply'])
ListedKey = GetMessageClass(DESCRIPTOR.message_types_by_name['ListedKey'])
Options = GetMessageClass(DESCRIPTOR.message_types_by_name['Options'])
GetRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['GetRequest'])
Sibling = GetMessageClass(DESCRIPTOR.message_types_by_name['Sibling'])
GetReply = GetMessageClass(DESCRIPTOR.message_types_by_name['GetReply'])
Answerer = GetMessageClass(DESCRIPTOR.message_types_by_name['Answerer'])
Achieved = GetMessageClass(DESCRIPTOR.message_types_by_name['Achieved'])
PutRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['PutRequest'])
DeleteRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['DeleteRequest'])
PutReply = GetMessageClass(DESCRIPTOR.message_types_by_name['PutReply'])
UpdateRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['UpdateRequest'])
Change = GetMessageClass(DESCRIPTOR.message_types_by_name['Change'])
Imported = GetMessageClass(DESCRIPTOR.message_types_by_name['Imported'])
Entry = GetMessageClass(DESCRIPTOR.message_types_by_name['Entry'])
MapReply = GetMessageClass(DESCRIPTOR.message_types_by_name['MapReply'])
SessionRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionRequest'])
SessionReply = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionReply'])
Error = GetMessageClass(DESCRIPTOR.message_types_by_name['Error'])
