# Made from kv.proto by clients/python/generate. Do not edit.
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

_POOL = DescriptorPool()
_POOL.AddSerializedFile(
    b'\n\x13driftkv/v1/kv.proto\x12\ndriftkv.v1"\r\n\x0bRingRequest'
    b'"\x90\x02\n\tRingReply\x12\x18\n\x07version\x18\x01 \x01(\x04R\x07version\x12\x1d\n\nclus'
    b'ter_id\x18\x02 \x01(\x0cR\tclusterId\x12\x1e\n\npartitions\x18\x03 \x01(\rR\npar'
    b'titions\x12-\n\x12replication_factor\x18\x04 \x01(\rR\x11replication'
    b'Factor\x12*\n\x05nodes\x18\x05 \x03(\x0b2\x14.driftkv.v1.RingNodeR\x05nod'
    b'es\x12\x16\n\x06owners\x18\x06 \x03(\rR\x06owners\x12\x16\n\x06leader\x18\x07 \x01(\tR\x06lead'
    b'er\x12\x1f\n\x0banswered_by\x18\x08 \x01(\tR\nansweredBy"L\n\x08RingNode\x12'
    b'\x12\n\x04name\x18\x01 \x01(\tR\x04name\x12\x12\n\x04zone\x18\x02 \x01(\tR\x04zone\x12\x18\n\x07addre'
    b'ss\x18\x03 \x01(\tR\x07address"\xad\x02\n\x0bListRequest\x12\x16\n\x06bucket\x18\x01 \x01('
    b'\tR\x06bucket\x12\x1f\n\x0ball_buckets\x18\x02 \x01(\x08R\nallBuckets\x12\x1d\n\npa'
    b'ge_token\x18\x03 \x01(\x0cR\tpageToken\x12\x14\n\x05limit\x18\x04 \x01(\rR\x05limit\x12'
    b'\x1f\n\x0bwith_values\x18\x05 \x01(\x08R\nwithValues\x12\x0c\n\x01r\x18\x06 \x01(\rR\x01r\x12$'
    b'\n\x0ethis_node_only\x18\x07 \x01(\x08R\x0cthisNodeOnly\x12\x16\n\x06prefix\x18\x08'
    b' \x01(\x0cR\x06prefix\x12&\n\x0freply_bytes_max\x18\t \x01(\rR\rreplyByte'
    b'sMax\x12\x1b\n\twith_maps\x18\n \x01(\x08R\x08withMaps"^\n\tListReply\x12)'
    b'\n\x04keys\x18\x01 \x03(\x0b2\x15.driftkv.v1.ListedKeyR\x04keys\x12&\n\x0fnex'
    b't_page_token\x18\x02 \x01(\x0cR\rnextPageToken"\xb5\x01\n\tListedKey\x12'
    b'\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x16\n\x06val'
    b'ues\x18\x03 \x03(\x0cR\x06values\x12"\n\rexpires_at_ms\x18\x04 \x03(\x04R\x0bexpire'
    b'sAtMs\x12\x15\n\x06is_map\x18\x05 \x01(\x08R\x05isMap\x12+\n\x07entries\x18\x06 \x03(\x0b2\x11.'
    b'driftkv.v1.EntryR\x07entries"D\n\x07Options\x12\x0c\n\x01r\x18\x01 \x01(\rR'
    b'\x01r\x12\x0c\n\x01w\x18\x02 \x01(\rR\x01w\x12\x1d\n\ntimeout_ms\x18\x03 \x01(\rR\ttimeoutMs"'
    b'\xd5\x01\n\nGetRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 '
    b'\x01(\x0cR\x03key\x12(\n\x04mode\x18\x03 \x01(\x0e2\x14.driftkv.v1.ReadModeR\x04mo'
    b'de\x12-\n\x07options\x18\x04 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07option'
    b's\x12&\n\x0freply_bytes_max\x18\x05 \x01(\rR\rreplyBytesMax\x12\x1c\n\nmax'
    b'_age_ms\x18\x06 \x01(\rR\x08maxAgeMs"b\n\x07Sibling\x12\x14\n\x05value\x18\x01 \x01('
    b'\x0cR\x05value\x12\x1d\n\nrequest_id\x18\x02 \x01(\x0cR\trequestId\x12"\n\rexpir'
    b'es_at_ms\x18\x03 \x01(\x04R\x0bexpiresAtMs"\xea\x01\n\x08GetReply\x12/\n\x08sibl'
    b'ings\x18\x01 \x03(\x0b2\x13.driftkv.v1.SiblingR\x08siblings\x12\x18\n\x07con'
    b'text\x18\x02 \x01(\x0cR\x07context\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.driftkv.'
    b'v1.AchievedR\x08achieved\x12$\n\x02by\x18\x04 \x01(\x0b2\x14.driftkv.v1.A'
    b'nswererR\x02by\x12%\n\x0elayout_version\x18\x05 \x01(\x04R\rlayoutVersi'
    b'on\x12\x14\n\x05nodes\x18\x06 \x03(\x06R\x05nodes"\x93\x01\n\x08Answerer\x12\x12\n\x04node\x18\x01 '
    b'\x01(\tR\x04node\x12\x12\n\x04term\x18\x02 \x01(\x04R\x04term\x12\x1b\n\tis_leader\x18\x03 \x01(\x08'
    b'R\x08isLeader\x12\x1b\n\tis_unsafe\x18\x04 \x01(\x08R\x08isUnsafe\x12\x1a\n\x06age_m'
    b's\x18\x05 \x01(\x04H\x00R\x05ageMs\x88\x01\x01B\t\n\x07_age_ms"\x92\x01\n\x08Achieved\x12\x1c\n\tp'
    b'rimaries\x18\x01 \x01(\rR\tprimaries\x12\x1c\n\tfallbacks\x18\x02 \x01(\rR\tfa'
    b'llbacks\x12\x16\n\x06strict\x18\x03 \x01(\x08R\x06strict\x12\x1a\n\x08replicas\x18\x04 \x01('
    b'\rR\x08replicas\x12\x16\n\x06needed\x18\x05 \x01(\rR\x06needed"\xa2\x02\n\nPutReque'
    b'st\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12\x14\n\x05'
    b'value\x18\x03 \x01(\x0cR\x05value\x12\x18\n\x07context\x18\x04 \x01(\x0cR\x07context\x12*\n\x06'
    b'intent\x18\x05 \x01(\x0e2\x12.driftkv.v1.IntentR\x06intent\x12\x1d\n\nrequ'
    b'est_id\x18\x06 \x01(\x0cR\trequestId\x12\x19\n\x08is_retry\x18\x07 \x01(\x08R\x07isRet'
    b'ry\x12-\n\x07options\x18\x08 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07option'
    b's\x12\x1a\n\x06ttl_ms\x18\t \x01(\x04H\x00R\x05ttlMs\x88\x01\x01B\t\n\x07_ttl_ms"\xe8\x01\n\rDel'
    b'eteRequest\x12\x16\n\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR'
    b'\x03key\x12\x18\n\x07context\x18\x03 \x01(\x0cR\x07context\x12*\n\x06intent\x18\x04 \x01(\x0e2\x12'
    b'.driftkv.v1.IntentR\x06intent\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\t'
    b'requestId\x12\x19\n\x08is_retry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07options\x18'
    b'\x07 \x01(\x0b2\x13.driftkv.v1.OptionsR\x07options"\x95\x02\n\x08PutReply'
    b'\x12\x18\n\x07context\x18\x01 \x01(\x0cR\x07context\x12\x1a\n\x08siblings\x18\x02 \x01(\rR\x08si'
    b'blings\x120\n\x08achieved\x18\x03 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08'
    b'achieved\x12\x1f\n\x0bwas_applied\x18\x04 \x01(\x08R\nwasApplied\x12\x1d\n\nreq'
    b'uest_id\x18\x05 \x01(\x0cR\trequestId\x12$\n\x02by\x18\x06 \x01(\x0b2\x14.driftkv.v'
    b'1.AnswererR\x02by\x12%\n\x0elayout_version\x18\x07 \x01(\x04R\rlayoutVe'
    b'rsion\x12\x14\n\x05nodes\x18\x08 \x03(\x06R\x05nodes"\x8d\x02\n\rUpdateRequest\x12\x16\n'
    b'\x06bucket\x18\x01 \x01(\tR\x06bucket\x12\x10\n\x03key\x18\x02 \x01(\x0cR\x03key\x12,\n\x07chang'
    b'es\x18\x03 \x03(\x0b2\x12.driftkv.v1.ChangeR\x07changes\x12\x14\n\x05clear\x18\x04'
    b' \x01(\x08R\x05clear\x12\x1d\n\nrequest_id\x18\x05 \x01(\x0cR\trequestId\x12\x19\n\x08is'
    b'_retry\x18\x06 \x01(\x08R\x07isRetry\x12-\n\x07options\x18\x07 \x01(\x0b2\x13.driftkv'
    b'.v1.OptionsR\x07options\x12\x1a\n\x06ttl_ms\x18\x08 \x01(\x04H\x00R\x05ttlMs\x88\x01\x01'
    b'B\t\n\x07_ttl_ms"f\n\x06Change\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name\x12\x12\n\x03put'
    b'\x18\x02 \x01(\x0cH\x00R\x03put\x12\x12\n\x03add\x18\x03 \x01(\x12H\x00R\x03add\x12\x18\n\x06remove\x18\x04 \x01('
    b'\x08H\x00R\x06removeB\x06\n\x04what"w\n\x05Entry\x12\x12\n\x04name\x18\x01 \x01(\x0cR\x04name'
    b'\x12\x16\n\x05value\x18\x02 \x01(\x0cH\x00R\x05value\x12\x16\n\x05count\x18\x03 \x01(\x12H\x00R\x05count'
    b'\x12"\n\rexpires_at_ms\x18\x04 \x01(\x04R\x0bexpiresAtMsB\x06\n\x04what"\x8c\x02\n'
    b'\x08MapReply\x12+\n\x07entries\x18\x01 \x03(\x0b2\x11.driftkv.v1.EntryR\x07e'
    b'ntries\x120\n\x08achieved\x18\x02 \x01(\x0b2\x14.driftkv.v1.AchievedR\x08'
    b'achieved\x12$\n\x02by\x18\x03 \x01(\x0b2\x14.driftkv.v1.AnswererR\x02by\x12\x1f'
    b'\n\x0bwas_applied\x18\x04 \x01(\x08R\nwasApplied\x12\x1d\n\nrequest_id\x18\x05 '
    b'\x01(\x0cR\trequestId\x12%\n\x0elayout_version\x18\x06 \x01(\x04R\rlayoutVe'
    b'rsion\x12\x14\n\x05nodes\x18\x07 \x03(\x06R\x05nodes"\xd8\x02\n\x0eSessionRequest\x12\x0e'
    b'\n\x02id\x18\x01 \x01(\x04R\x02id\x12*\n\x03get\x18\x02 \x01(\x0b2\x16.driftkv.v1.GetRequ'
    b'estH\x00R\x03get\x12*\n\x03put\x18\x03 \x01(\x0b2\x16.driftkv.v1.PutRequestH'
    b'\x00R\x03put\x123\n\x06delete\x18\x04 \x01(\x0b2\x19.driftkv.v1.DeleteReques'
    b'tH\x00R\x06delete\x123\n\x06update\x18\x07 \x01(\x0b2\x19.driftkv.v1.UpdateR'
    b'equestH\x00R\x06update\x121\n\x07get_map\x18\x08 \x01(\x0b2\x16.driftkv.v1.G'
    b'etRequestH\x00R\x06getMap\x12 \n\x0btraceparent\x18\x05 \x01(\tR\x0btracep'
    b'arent\x12\x14\n\x05token\x18\x06 \x01(\tR\x05tokenB\t\n\x07request"\xd0\x01\n\x0cSessi'
    b'onReply\x12\x0e\n\x02id\x18\x01 \x01(\x04R\x02id\x12(\n\x03get\x18\x02 \x01(\x0b2\x14.driftkv.v'
    b'1.GetReplyH\x00R\x03get\x12(\n\x03put\x18\x03 \x01(\x0b2\x14.driftkv.v1.PutR'
    b'eplyH\x00R\x03put\x12)\n\x05error\x18\x04 \x01(\x0b2\x11.driftkv.v1.ErrorH\x00R'
    b'\x05error\x12(\n\x03map\x18\x05 \x01(\x0b2\x14.driftkv.v1.MapReplyH\x00R\x03map'
    b'B\x07\n\x05reply"\xd7\x01\n\x05Error\x12)\n\x04code\x18\x01 \x01(\x0e2\x15.driftkv.v1.E'
    b'rrorCodeR\x04code\x12\x18\n\x07message\x18\x02 \x01(\tR\x07message\x12\x16\n\x06need'
    b'ed\x18\x03 \x01(\rR\x06needed\x12\x10\n\x03got\x18\x04 \x01(\rR\x03got\x12#\n\rmaybe_appl'
    b'ied\x18\x05 \x01(\x08R\x0cmaybeApplied\x12\x1c\n\tprimaries\x18\x06 \x01(\rR\tprim'
    b'aries\x12\x1c\n\tfallbacks\x18\x07 \x01(\rR\tfallbacks*W\n\x08ReadMode\x12'
    b'\x16\n\x12READ_MODE_EVENTUAL\x10\x00\x12\x17\n\x13READ_MODE_MONOTONIC\x10\x01'
    b'\x12\x1a\n\x16READ_MODE_LINEARIZABLE\x10\x02*k\n\x06Intent\x12\x17\n\x13INTENT'
    b'_WITH_CONTEXT\x10\x00\x12\x16\n\x12INTENT_ADD_SIBLING\x10\x01\x12\x16\n\x12INTEN'
    b'T_CREATE_ONLY\x10\x02\x12\x18\n\x14INTENT_OVERWRITE_ALL\x10\x03*\xc6\x04\n\tEr'
    b'rorCode\x12\x1a\n\x16ERROR_CODE_UNSPECIFIED\x10\x00\x12!\n\x1dERROR_COD'
    b'E_QUORUM_NOT_REACHED\x10\x01\x12 \n\x1cERROR_CODE_DEADLINE_EX'
    b'CEEDED\x10\x02\x12\x19\n\x15ERROR_CODE_OVERLOADED\x10\x03\x12\x1f\n\x1bERROR_COD'
    b'E_INVALID_ARGUMENT\x10\x04\x12\x18\n\x14ERROR_CODE_TOO_LARGE\x10\x05\x12\x1a'
    b'\n\x16ERROR_CODE_BAD_CONTEXT\x10\x06\x12 \n\x1cERROR_CODE_TOO_MAN'
    b'Y_SIBLINGS\x10\x07\x12\x1d\n\x19ERROR_CODE_ALREADY_EXISTS\x10\x08\x12\x18\n\x14E'
    b'RROR_CODE_NOT_READY\x10\t\x12\x1e\n\x1aERROR_CODE_NOT_RESPONSI'
    b'BLE\x10\n\x12\x1c\n\x18ERROR_CODE_SHUTTING_DOWN\x10\x0b\x12\x18\n\x14ERROR_COD'
    b'E_DISK_FULL\x10\x0c\x12\x1e\n\x1aERROR_CODE_REPLY_TOO_LARGE\x10\r\x12 \n'
    b'\x1cERROR_CODE_REQUEST_ID_REUSED\x10\x0e\x12\x17\n\x13ERROR_CODE_CO'
    b'NFLICT\x10\x0f\x12\x16\n\x12ERROR_CODE_TOO_OLD\x10\x10\x12\x1e\n\x1aERROR_CODE_U'
    b'NAUTHENTICATED\x10\x11\x12 \n\x1cERROR_CODE_PERMISSION_DENIED'
    b'\x10\x122\xd4\x03\n\x02Kv\x123\n\x03Get\x12\x16.driftkv.v1.GetRequest\x1a\x14.drift'
    b'kv.v1.GetReply\x123\n\x03Put\x12\x16.driftkv.v1.PutRequest\x1a\x14.'
    b'driftkv.v1.PutReply\x129\n\x06Delete\x12\x19.driftkv.v1.Delet'
    b'eRequest\x1a\x14.driftkv.v1.PutReply\x12C\n\x07Session\x12\x1a.drif'
    b'tkv.v1.SessionRequest\x1a\x18.driftkv.v1.SessionReply('
    b'\x010\x01\x126\n\x04List\x12\x17.driftkv.v1.ListRequest\x1a\x15.driftkv.v'
    b'1.ListReply\x129\n\x06Update\x12\x19.driftkv.v1.UpdateRequest'
    b'\x1a\x14.driftkv.v1.MapReply\x126\n\x06GetMap\x12\x16.driftkv.v1.Ge'
    b'tRequest\x1a\x14.driftkv.v1.MapReply\x129\n\x07GetRing\x12\x17.drif'
    b'tkv.v1.RingRequest\x1a\x15.driftkv.v1.RingReplyB\x1eZ\x1cdri'
    b'ftkv.io/driftkv/driftkvv1b\x06proto3'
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
Entry = GetMessageClass(DESCRIPTOR.message_types_by_name['Entry'])
MapReply = GetMessageClass(DESCRIPTOR.message_types_by_name['MapReply'])
SessionRequest = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionRequest'])
SessionReply = GetMessageClass(DESCRIPTOR.message_types_by_name['SessionReply'])
Error = GetMessageClass(DESCRIPTOR.message_types_by_name['Error'])
